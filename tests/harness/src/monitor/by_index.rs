//! A table of values by log index.

const CHUNK: u64 = 1 << 16;

/// Values by log index. The logs of real servers may begin at any index, and have gaps.
#[derive(Clone, Debug)]
pub(crate) struct ByIndex<T>(Vec<(u64, Vec<Option<T>>)>);

impl<T> Default for ByIndex<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> ByIndex<T> {
    fn find(&self, chunk: u64) -> Result<usize, usize> {
        self.0.binary_search_by_key(&chunk, |(number, _)| *number)
    }

    /// Returns the value at an index.
    pub(crate) fn get(&self, index: u64) -> Option<&T> {
        let chunk = self.find(index / CHUNK).ok()?;
        self.0[chunk].1.get((index % CHUNK) as usize)?.as_ref()
    }

    /// Returns the place of the value at an index.
    pub(crate) fn place(&mut self, index: u64) -> &mut Option<T> {
        let (number, at) = (index / CHUNK, (index % CHUNK) as usize);
        let chunk = self.find(number).unwrap_or_else(|new| {
            self.0.insert(new, (number, Vec::new()));
            new
        });
        let values = &mut self.0[chunk].1;
        if values.len() <= at {
            values.resize_with(at + 1, || None);
        }
        &mut values[at]
    }

    /// Returns the highest index for which `place` was called, or 0.
    pub(crate) fn highest(&self) -> u64 {
        self.0.last().map_or(0, |(number, values)| number * CHUNK + values.len() as u64 - 1)
    }
}
