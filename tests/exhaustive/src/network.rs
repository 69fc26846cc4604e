//! The messages in flight.

use labrpc::NodeId;

/// A message with its sender and its receiver.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Envelope<M> {
    pub from: NodeId,
    pub to: NodeId,
    pub message: M,
}

/// A message in flight: the indexes of its sender and its receiver, and the number of its [`Envelope`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Flight {
    pub from: u8,
    pub to: u8,
    pub envelope: u32,
}

/// All messages in flight, sorted by link: first by sender, then by receiver.
///
/// A delivered message stays in flight. So each message can arrive never, once or many times, before
/// or after any other.
///
/// If the number of messages on a link is limited, they are in the order in which they were sent, and
/// the oldest is lost when there are too many. Without a limit, the order of sending has no effect, so
/// they are sorted by the numbers of their envelopes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Network {
    flights: Box<[Flight]>,
}

impl Network {
    /// Returns all messages in flight.
    pub(crate) fn flights(&self) -> &[Flight] {
        &self.flights
    }

    /// Returns the numbers of the messages' envelopes as a bit set.
    pub(crate) fn mask(&self) -> Box<[u64]> {
        let end = self.flights.iter().map(|it| it.envelope as usize + 1).max().unwrap_or(0);
        let mut mask = vec![0; end.div_ceil(64)];
        for flight in &self.flights {
            mask[flight.envelope as usize / 64] |= 1 << (flight.envelope % 64);
        }
        mask.into()
    }

    /// Returns the network after more messages were sent. Only the latest `most` messages stay in flight
    /// on each link.
    pub(crate) fn with(&self, sent: &[Flight], most: Option<u8>) -> Self {
        let mut flights = self.flights.to_vec();
        for &flight in sent {
            let link = |other: &Flight| (other.from, other.to);
            flights.retain(|&other| other != flight);
            let end = match most {
                Some(_) => flights.partition_point(|other| link(other) <= link(&flight)),
                None => flights.partition_point(|other| other < &flight),
            };
            flights.insert(end, flight);
            let begin = flights.partition_point(|other| link(other) < link(&flight));
            if most.is_some_and(|most| end - begin >= usize::from(most)) {
                flights.remove(begin);
            }
        }
        Self { flights: flights.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(sent: &[(u8, u8, u32)], most: Option<u8>) -> Vec<u32> {
        let flight = |&(from, to, envelope): &_| Flight { from, to, envelope };
        let sent: Vec<Flight> = sent.iter().map(flight).collect();
        Network::default().with(&sent, most).flights().iter().map(|it| it.envelope).collect()
    }

    #[test]
    fn without_a_bound_messages_are_sorted_by_link_and_number() {
        let sent = [(0, 1, 7), (1, 0, 9), (0, 1, 3), (0, 2, 1), (0, 1, 7)];
        assert_eq!(after(&sent, None), [3, 7, 1, 9]);
    }

    #[test]
    fn with_a_bound_each_link_keeps_its_latest_messages() {
        let sent = [(0, 1, 7), (1, 0, 9), (0, 1, 3), (0, 2, 1), (0, 1, 8)];
        assert_eq!(after(&sent, Some(2)), [3, 8, 1, 9]);
        assert_eq!(after(&sent, Some(1)), [8, 1, 9]);
        assert_eq!(after(&[(0, 1, 7), (0, 1, 3), (0, 1, 7)], Some(2)), [3, 7]);
    }
}
