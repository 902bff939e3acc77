//! The names from `crates/` that release 1.0.0 exported. They stay, so that its users' programs keep compiling.
//!
//! Each name is listed, because a glob or a whole module would also export the crates' future items. Add nothing here.
//! If an item moves or is renamed, change only its source: `pub use wq_base::New as Old`. `scripts/check/library`
//! compares the items with the release.

pub mod amqp {
    pub use wq_amqp::{
        AckMode, AckToken, Argument, BrokerVersion, Channel, Confirm, Confirms, ConfirmsEvent,
        Connecting, Connection, ConsumeOptions, ConsumerEvent, Consuming, DIRECT_REPLY_TO,
        Declared, Delivery, ELECTION_TIME, ExchangeKind, OpenOptions, OptionalConnection, Peer,
        Prefetch, Properties, PublishEvent, QueueArguments, Route, Stalls, Tls, check_name,
        is_listening, open, silence_client_panics,
    };

    pub mod connector {
        pub use wq_amqp::connector::{Connecting, Connector, RetryFor};
    }

    pub mod login {
        pub use wq_amqp::login::try_login;
    }
}

pub mod base {
    pub use super::output;
    pub use wq_base::{
        AuthMechanism, BOM, Backoff, CONCEALED, Endpoint, ExitCode, Fault, InterruptHandle, Kind,
        Limit, MOVE_STATE, Password, Reply, Scheme, SignalEscalation, UrlOptions, WhenInterrupted,
        check_room_for_threads, concurrently, counted, disable_process_inspection, duration,
        duration_in, escape, interrupt_handle, interruptible, is_ignored, is_interrupted, is_pid_1,
        is_terminal_control, jittered, join_values, keep_hangup_ignored, line, lock, milliseconds,
        no_thread, now_ms, on_signal, positive, quoted, read_bounded, redact, replace_file,
        request_stop, rounded, run_with_timeout, signal_flag, sleep_until, spawn, split_urls,
        split_values, state_home, strip_bom, supervise, truncated_line, try_lock, with_password,
        working_directory,
    };

    pub mod disk {
        pub use wq_base::disk::{
            NoRoom, RoomWait, await_long_enough_pause, free_bytes, has_room, is_busy, is_full,
            is_on_private_disk, is_room_awaited, may_have_cut_output, mentions_full_disk,
        };
    }

    pub mod helper {
        pub use wq_base::helper::{Role, exec_as_daemon, exec_as_dependent, own_executable};
    }

    pub mod inherited {
        pub use wq_base::inherited::{keep_exit_statuses, keep_owner_access, reset_signal_mask};
    }

    pub mod job_control {
        pub use wq_base::job_control::{on_suspend, waiting_line};
    }

    pub mod number_map {
        pub use wq_base::number_map::NumberMap;
    }

    pub mod private_broker {
        pub use wq_base::private_broker::{PID_FILE, directories, is_running, runs_here};
    }

    pub mod refusal {
        pub use wq_base::refusal::{
            Mismatch, explain, explain_handshake, is_failed_consumer, is_missing,
            is_unexplained_mismatch, lacks_replica, missing_queue, names_queue,
        };
    }

    pub mod stderr {
        pub use wq_base::stderr::{
            describe_failure, error_line, last_bytes, shorten, visible_lines,
        };
    }

    pub mod stdio {
        pub use wq_base::stdio::{Blocking, Stdout, is_nonblocking, stderr, stdout};
    }

    pub mod system {
        pub use wq_base::system::{Memory, boot_id, cpus, load, memory, unsynced_bytes};
    }

    pub mod terms {
        pub use wq_base::terms::{A_TASK, TASK, TERMINATES, Term, WORKER, is_job, use_for_job};
    }
}

// Rustdoc ignores `doc(hidden)` on a glob import, so the names for `cli` and `new_task` are hidden here.
pub(crate) mod cli {
    #[doc(hidden)]
    pub use wq_base::{CONCEALED, disable_process_inspection, positive};
}

pub mod control {
    pub mod envelope {
        pub use wq_queue::control::envelope::{MAX_TEXT_BYTES, decode, encode, truncate};
    }

    pub mod stream {
        pub use wq_queue::control::stream::{
            Appended, Change, Pause, Reader, StreamRecord, append, exists, find_latest,
            pause_state, read_from, read_recent,
        };
    }
}

pub mod history {
    pub use wq_base::now_ms;
    pub use wq_queue::barrier::{
        announce_barrier, announce_start, fed_pipe, feeds_starting_sender, has_barrier, pipe_name,
    };
    pub use wq_queue::history::{
        Attempt, Batch, Buffer, CutShort, Header, Origin, Outcome, RecordedBody, VERSION, Writer,
        batch_of, body_start, push_line,
    };
}

pub(crate) mod new_task {
    #[doc(hidden)]
    pub use wq_sender::{
        CombinedList, Filter, Filtered, Halt, HaltMode, Link, List, ListRecord, Lookahead,
        ResultCounts, ValueSource,
    };

    #[doc(hidden)]
    pub mod joblog {
        pub use wq_sender::joblog::{
            JobLog, LogMode, LoggedTasks, Resend, Row, command, format_row, has_content,
            list_mismatch,
        };
    }
}

pub mod output {
    pub use wq_base::output::{
        Color, Fields, LogFormat, Report, SpillBuffer, Tagger, Totals, Verbosity, insert_body,
        insert_bytes, is_stdout_piped, stdout_fault, stdout_file, to_line, without_end,
        without_middle,
    };

    pub mod marked {
        pub use wq_base::output::marked::{MARK_VARIABLE, NOTICES_VARIABLE, Piece, Splitter, Tag};
    }

    pub mod progress {
        pub use wq_base::output::progress::{
            AfterMeter, JobBar, SendBar, TICK, TaskBars, is_in_background,
        };
    }
}

pub mod publisher {
    pub use wq_queue::publisher::{
        Client, ConfirmHandler, ConnectionEvent, Content, Driver, MessageSource, QueuePoller,
        Receipt, ResultEvent, ResultSink, ResultSource, WINDOW_BYTES,
    };

    pub mod core {
        pub use wq_queue::publisher::core::{
            Config, Content, Core, DeclaredBy, Destination, Input, Message, Notice, PublishOutcome,
            PublisherAction, Refusal, STALL_TIMEOUT, Scope, Sent, Size, describe,
        };
    }
}

pub mod queues {
    pub use wq_queue::queues::{
        Auxiliary, Cancellation, Cancelled, DEFAULT_QUEUE, Declare, DeclareMode, DeclareRequest,
        Destination, GUESSED_DELAYS, Index, IndexWriter, KnownQueue, Lifetime, NEW_QUEUE_SYNC_TIME,
        ObjectType, OptionalQueue, Permission, QueueName, QueueType, RATE_TOKENS, ReplyPolicy,
        Requester, ResultsName, ResultsQueue, Stop, Thoroughness, WorkQueue, consumer_timeout,
        declare_stream, declare_stream_nowait, inspect, inspect_all, inspect_briefly,
        inspect_work_queue, lock, make_durable, may_lose_new_queue, priority_note, verify_zeros,
        version_warning,
    };
}

pub mod task {
    pub use wq_queue::task::{
        Batches, Header, MAX_BATCH, MAX_POSITION_OF_ID, SHORT_STRING_MAX, ShortString,
        TRACE_CONTEXT, Task, TaskBody, TaskOptions, Template, is_valid_trace_value, join_values,
        line, new_batch, position_of_id, split_values, trace_headers, without_body,
    };

    pub mod headers {
        pub use wq_queue::task::headers::{
            ACQUIRED_COUNT, AS_ARGUMENT, ATTEMPTS, DEFERRALS, DEFERRED_AT, DELIVERY_COUNT, ERROR,
            FAILED_AT, FAILED_ON, FAILURE_HEADERS, FAILURE_ID, GROUP, HOST, HOST_ALIAS, KEY, LOG,
            ON_STDIN, Place, QUEUE, REDELIVERIES, REPLAYED_AT, REPLAYS, RUN, SAME_OUTPUT_AS,
            STARTED_AT, STDERR, attempt, count, has_failed_on, is_ours, redeliveries, replayed,
            sent_since, uncounted, with_failure_on, without_deferrals, without_placement,
        };
    }
}
