//! Reads the inputs that a job has left in its queues. They are saved if a new job replaces that job, because they may
//! have come from a pipe, and discarded if a later job has done them.

use crossbeam_channel::never;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;
use wq_amqp::{AckToken, Channel, Connection, ConsumeOptions, ConsumerEvent};
use wq_base::output::Report;
use wq_base::{Fault, Kind, MOVE_STATE, counted, replace_file, state_home};
use wq_files::content::short_digest;
use wq_job::store::Job;
use wq_observer::observe::Leftovers;
use wq_queue::queues::inspect;
use wq_queue::task::Task;

/// How many tasks one consumer examines. A quorum queue gives a consumer no more than 2,000.
const TASKS_PER_CONSUMER: u16 = 2000;

/// A queue that delivers nothing for this long is counted again.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The inputs by their positions, and the deliveries that have brought them.
#[derive(Default)]
pub struct UnfinishedInputs {
    pub bodies: BTreeMap<u64, Vec<u8>>,
    pub tokens: Vec<AckToken>,
}

impl UnfinishedInputs {
    /// Reads the tasks of `job`, which stay in their queues. Returns `None` unless all come from the job's own list.
    pub fn read(job: &Job, connection: &mut Connection) -> Result<Option<Self>, Fault> {
        Self::read_on(&connection.channel()?, job, connection)
    }

    /// Like [`Self::read`], but holds the tasks on `channel`, where the caller may acknowledge them.
    pub fn read_on(
        channel: &Channel,
        job: &Job,
        connection: &mut Connection,
    ) -> Result<Option<Self>, Fault> {
        let mut inputs = Self::default();
        for queue in Leftovers::queues(connection, &job.name)? {
            if !inputs.read_queue(job, &queue, channel, connection)? {
                return Ok(None);
            }
        }
        Ok(Some(inputs))
    }

    /// Returns whether `queue` has been read to its end, and has only tasks from the list of `job`.
    fn read_queue(
        &mut self,
        job: &Job,
        queue: &str,
        channel: &Channel,
        connection: &mut Connection,
    ) -> Result<bool, Fault> {
        let batches = job.record.batches();
        let count = |connection: &mut Connection| -> Result<u32, Fault> {
            Ok(inspect(connection, queue)?.unwrap_or_default().ready)
        };

        let mut left = count(connection)?;
        while left > 0 {
            let prefetch = u16::try_from(left)
                .unwrap_or(u16::MAX)
                .min(TASKS_PER_CONSUMER);
            let mut consumer =
                channel.consume(connection, queue, ConsumeOptions::new(prefetch.into()))?;

            for _ in 0..prefetch {
                let ConsumerEvent::Delivery(delivery) =
                    consumer.wait::<()>(&never(), DELIVERY_TIMEOUT)
                else {
                    // A retry may have become due since the count.
                    return Ok(consumer.cancel()?.is_empty() && count(connection)? == 0);
                };

                self.tokens.push(delivery.token);
                let task = Task::from(delivery);
                let Some(position) = batches.position_in_any_list(&task) else {
                    return Ok(false);
                };
                self.bodies.insert(position, task.body.to_vec());
            }

            consumer.cancel()?;
            left -= u32::from(prefetch);
        }
        Ok(true)
    }

    /// Writes the inputs, if there are any, to a file that outlasts `job`, and names that file in a warning.
    pub fn save(&self, job: &Job, report: &Report) -> Result<(), Fault> {
        if self.bodies.is_empty() {
            return Ok(());
        }

        let place = self.write(job)?;
        report.warn_always(&format!(
            "replacing job {}, which has {}; only the new list runs, and what was unfinished is saved {place}",
            job.name, counted(self.bodies.len() as u64, "unfinished input"),
        ));
        Ok(())
    }

    /// Writes the inputs to a file that outlasts `job`, and describes that file, as in "as lines in PATH".
    pub fn write(&self, job: &Job) -> Result<String, Fault> {
        let has_newline = self.bodies.values().any(|input| input.contains(&b'\n'));
        let (terminator, format) = if has_newline {
            (b'\0', "for -0")
        } else {
            (b'\n', "as lines")
        };
        let mut list = Vec::new();
        for input in self.bodies.values() {
            list.extend(input);
            list.push(terminator);
        }

        // The file is named after its content, so that inputs which fail every night need only one file.
        let name = &job.name;
        let directory = state_home()?.join("unfinished");
        let path = directory.join(format!("{:016x}", short_digest(&list)));
        write_durably(&directory, &path, &list).map_err(|error| {
            let text = format!(
                "cannot save the unfinished inputs of job {name} in {}: {error}; {MOVE_STATE}",
                path.display()
            );
            Fault::new(Kind::InputOutput, text)
        })?;

        Ok(format!("{format} in {}", path.display()))
    }
}

fn write_durably(directory: &Path, path: &Path, content: &[u8]) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    replace_file(path, content)?;

    // The error is ignored, because some file systems cannot sync a directory.
    let _ = File::open(directory).and_then(|directory| directory.sync_all());
    Ok(())
}
