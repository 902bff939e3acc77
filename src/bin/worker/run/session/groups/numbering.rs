//! Gives groups their positions in the job, and notes what the job's file of members must learn of that.

use std::collections::VecDeque;
use wq_base::group::join_group;
use wq_ledger::matching::{Digest, Matcher, digest_of};
use wq_ledger::members::Member;
use wq_sender::ListRecord;

/// What the job's file of members lacks.
#[derive(Default)]
pub struct Unsaved {
    pub members: Vec<Member>,
    /// The entries whose inputs have left their groups.
    pub revoked: Vec<u32>,
}

/// Collects the numbered groups for one chunk of the list.
pub struct Numbering<'a> {
    pub matcher: &'a mut Matcher,
    pub unsaved: &'a mut Unsaved,
    pub records: VecDeque<ListRecord>,
}

impl Numbering<'_> {
    /// Lists a `group` that is new to the job.
    pub fn add(&mut self, group: &[Vec<u8>]) {
        let body = join_group(group);
        let position = self.matcher.add_group(&body);
        self.records.push_back(ListRecord::new(position, body, b""));
        self.add_members(group.iter().map(|input| digest_of(input)), position);
    }

    /// Lists the job's unfinished `group`, which keeps its `position`.
    pub fn repeat(&mut self, position: u32, group: &[Vec<u8>]) {
        let record = ListRecord::new(position.into(), join_group(group), b"");
        self.records.extend(self.matcher.repeat_group(record));
    }

    /// Leaves out the successful group at `position`. Returns a record for it if its output is still to be printed.
    pub fn skip(&mut self, position: u32) -> Option<ListRecord> {
        let record = ListRecord::new(position.into(), Vec::new(), b"");
        self.matcher.repeat_group(record)
    }

    /// Records a new group of `inputs` that counts as done without running. Later calls know the group by its `body`.
    pub fn inherit(&mut self, body: &[u8], inputs: &[Digest]) {
        let position = self.matcher.inherit_group(body);
        self.add_members(inputs.iter().copied(), position);
    }

    /// Takes the inputs at these `entries` of the job's file out of their groups.
    pub fn revoke(&mut self, entries: impl IntoIterator<Item = u32>) {
        self.unsaved.revoked.extend(entries);
    }

    fn add_members(&mut self, inputs: impl Iterator<Item = Digest>, position: u64) {
        let group = u32::try_from(position).unwrap_or(u32::MAX);
        let members = inputs.map(|digest| Member { digest, group });
        self.unsaved.members.extend(members);
    }
}
