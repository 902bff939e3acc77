//! Finds the type and the arguments of a work queue that another program has declared.
//!
//! AMQP cannot ask for them. But the broker refuses a declaration by naming the first argument that differs, with its
//! value. Declaring the queue again with that value reveals the next argument, and never changes the queue.

use super::queue_type::QueueType;
use super::request::{DeclareMode, Requester, Stop, mismatch, try_declare};
use super::work_queue::{KnownQueue, WorkQueue};
use wq_amqp::{Argument, QueueArguments};
use wq_base::refusal::Mismatch;
use wq_base::{Fault, Kind};

pub(super) const TYPE: &str = "x-queue-type";
pub(super) const PRIORITY: &str = "x-max-priority";
pub(super) const OVERFLOW: &str = "x-overflow";
pub(super) const DELIVERY_LIMIT_ARGUMENT: &str = "x-delivery-limit";
pub(super) const CONSUMER_TIMEOUT: &str = "x-consumer-timeout";

/// The arguments with which the broker drops tasks, and those with which it does so unless it refuses new tasks.
pub(super) const EXPIRIES: [&str; 3] = ["x-expires", "x-message-ttl", DELIVERY_LIMIT_ARGUMENT];
pub(super) const LENGTH_LIMITS: [&str; 2] = ["x-max-length", "x-max-length-bytes"];

/// The remaining arguments that RabbitMQ compares before the type, or before one of the arguments above, and the timeout
/// that our own queues may have.
const OTHER_NUMBERS: [&str; 6] = [
    PRIORITY,
    CONSUMER_TIMEOUT,
    "x-max-in-memory-bytes",
    "x-max-in-memory-length",
    "x-queue-version",
    "x-quorum-initial-group-size",
];
const TEXTS: [&str; 6] = [
    OVERFLOW,
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-dead-letter-strategy",
    "x-member-placement-tag",
    "x-queue-mode",
];
const FLAGS: [&str; 1] = ["x-single-active-consumer"];

/// Describes the existing queue, whose declaration the broker has refused with `refusal`. Fails if the queue cannot
/// serve as a work queue, or contradicts the user's options.
pub(super) fn adopt(
    work: &WorkQueue,
    mut refusal: Fault,
    request: &mut Requester<'_>,
) -> Result<KnownQueue, Stop> {
    let mut search = Search {
        work,
        tried_types: Vec::new(),
        known: KnownQueue::of(work.queue_type.unwrap_or(QueueType::Classic)),
    };

    while search.learn_from(refusal).map_err(Stop::Refused)? == Step::DeclareAgain {
        let mode = DeclareMode::Declare(search.next_arguments());
        match try_declare(request, work.name.as_str(), mode)? {
            Some(next_refusal) => refusal = next_refusal,
            None => break,
        }
    }
    Ok(search.finish())
}

#[derive(PartialEq, Eq)]
enum Step {
    DeclareAgain,
    /// The broker will reveal nothing more.
    Finish,
}

struct Search<'a> {
    work: &'a WorkQueue,
    /// The types that the declarations of this search have stated.
    tried_types: Vec<QueueType>,
    /// The findings so far. The type is an assumption until the search ends.
    known: KnownQueue,
}

impl Search<'_> {
    /// Returns the findings. The type counts as a found argument unless the user's options give it.
    fn finish(self) -> KnownQueue {
        let mut known = self.known;
        let implied_type = self.work.max_priority.map(|_| QueueType::Classic);
        let own_type = self.work.queue_type.or(implied_type);

        if let Some(actual) = known.queue_type
            && own_type != Some(actual)
        {
            known.found_arguments = known.found_arguments.with_text(TYPE, actual.name());
        }
        known.without_default_arguments()
    }

    fn next_arguments(&mut self) -> QueueArguments {
        let queue_type = self.known.queue_type.unwrap_or(QueueType::Classic);
        self.tried_types.push(queue_type);

        let mut arguments = self.work.arguments().with_text(TYPE, queue_type.name());
        arguments.0.extend(self.known.found_arguments.0.clone());
        arguments
    }

    fn learn_from(&mut self, refusal: Fault) -> Result<Step, Fault> {
        let Some(found) = mismatch(&refusal) else {
            return Err(refusal);
        };

        match found.argument.as_str() {
            TYPE => self.learn_type(&found.current, refusal),
            PRIORITY if self.work.max_priority.is_some() => Err(refusal),
            name if name.starts_with("x-") => Ok(self.learn_argument(&found)),
            // The queue is not durable, or deletes itself.
            _ => Err(refusal),
        }
    }

    fn learn_type(&mut self, type_name: &str, refusal: Fault) -> Result<Step, Fault> {
        if type_name == "stream" {
            let text = format!(
                "queue `{}` is a stream, which keeps its messages and cannot serve as a work \
                 queue; use another name with --queue",
                self.work.name
            );
            return Err(Fault::new(Kind::Queue, text));
        }

        if type_name == QueueType::Quorum.name() && self.work.max_priority.is_some() {
            let text = format!(
                "queue `{}` exists as a quorum queue, which cannot have --max-priority; omit that option, or use \
                 another name with --queue",
                self.work.name
            );
            return Err(Fault::new(Kind::Queue, text));
        }

        let is_untried = |queue_type: &QueueType| !self.tried_types.contains(queue_type);
        let actual = if type_name.is_empty() {
            // With a long queue name, the broker's text is cut off before the type.
            [QueueType::Quorum, QueueType::Classic]
                .into_iter()
                .find(is_untried)
        } else {
            QueueType::named(type_name)
        };

        let is_allowed =
            |actual: &QueueType| self.work.queue_type.is_none_or(|stated| stated == *actual);
        let actual = actual.filter(is_allowed).ok_or(refusal)?;
        self.known.queue_type = Some(actual);

        // Some versions do not let `classic` match a queue that was declared without a type.
        if is_untried(&actual) {
            Ok(Step::DeclareAgain)
        } else {
            Ok(Step::Finish)
        }
    }

    fn learn_argument(&mut self, found: &Mismatch) -> Step {
        let Some((name, value)) = parse_argument(found) else {
            self.known.has_unknown_arguments = true;

            // The broker compares such an argument after the type. That confirms the type only if it was stated.
            return if self.tried_types.is_empty() {
                Step::DeclareAgain
            } else {
                Step::Finish
            };
        };

        let earlier_value = self.known.found_arguments.0.insert(name, value);
        if earlier_value.is_none() {
            return Step::DeclareAgain;
        }

        // The value was wrong, because the broker's text was cut off. The broker may never have compared the type.
        self.known.is_cut_off = true;
        self.known.has_unknown_arguments = true;
        if self.known.queue_type == Some(QueueType::Classic) {
            self.known.queue_type = self.work.queue_type;
        }
        Step::Finish
    }
}

/// Returns the argument that the broker has named, unless it reveals nothing of use. A number that is cut off is 0.
pub(super) fn parse_argument(found: &Mismatch) -> Option<(&'static str, Argument)> {
    let is_named = |name: &&str| *name == found.argument;
    let mut numbers = EXPIRIES
        .into_iter()
        .chain(LENGTH_LIMITS)
        .chain(OTHER_NUMBERS);

    if let Some(name) = numbers.find(is_named) {
        return Some((name, Argument::Number(found.current.parse().unwrap_or(0))));
    }
    if let Some(name) = FLAGS.into_iter().find(is_named) {
        return Some((name, Argument::Flag(found.current != "false")));
    }
    let name = TEXTS.into_iter().find(is_named)?;
    Some((name, Argument::Text(found.current.clone())))
}
