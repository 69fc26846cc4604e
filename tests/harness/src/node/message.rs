//! Hides the type of an implementation's messages.

use labrpc::{Codec, Kind, Wire};
use std::any::Any;
use std::fmt;

/// A message of any implementation.
pub struct AnyMessage(Box<dyn Erased>);

trait Erased: Any + fmt::Debug {
    fn kind(&self) -> Kind;
    fn may_precede_sync(&self) -> bool;
    fn encode(&self, buffer: &mut Vec<u8>);
    fn copy(&self) -> Box<dyn Erased>;
}

impl<M: Wire + 'static> Erased for M {
    fn kind(&self) -> Kind {
        Wire::kind(self)
    }

    fn may_precede_sync(&self) -> bool {
        Wire::may_precede_sync(self)
    }

    fn encode(&self, buffer: &mut Vec<u8>) {
        labgob::encode_into(self, buffer);
    }

    fn copy(&self) -> Box<dyn Erased> {
        Box::new(self.clone())
    }
}

impl AnyMessage {
    pub(crate) fn new<M: Wire + 'static>(message: M) -> Self {
        Self(Box::new(message))
    }

    pub(crate) fn into_inner<M: 'static>(self) -> M {
        let any: Box<dyn Any> = self.0;
        *any.downcast().expect("all nodes of a world have the same type of message")
    }

    /// Returns the message if it has this type: the `Message` of the implementation that sent it.
    pub fn downcast_ref<M: 'static>(&self) -> Option<&M> {
        (&*self.0 as &dyn Any).downcast_ref()
    }

    pub(crate) fn kind(&self) -> Kind {
        self.0.kind()
    }

    /// Returns how many bytes the message has on the network.
    pub fn encoded_len(&self) -> usize {
        self.encoded().len()
    }

    /// Returns the bytes that the message has on the network.
    pub fn encoded(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.0.encode(&mut bytes);
        bytes
    }

    /// Returns the codec of an implementation whose messages are of type `M`.
    pub fn codec<M: Wire + 'static>() -> Codec<Self> {
        Codec {
            kind: |message| message.0.kind(),
            may_precede_sync: |message| message.0.may_precede_sync(),
            encode: |message, buffer| message.0.encode(buffer),
            decode: |bytes| Ok(Self(Box::new(labgob::decode::<M>(bytes)?))),
        }
    }
}

impl Clone for AnyMessage {
    fn clone(&self) -> Self {
        Self(self.0.copy())
    }
}

impl fmt::Debug for AnyMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
