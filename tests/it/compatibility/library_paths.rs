//! The paths of the library's earlier releases. If one is missing, the tests do not compile.
//! `scripts/check/library` checks every path, and the shapes of the items too.

#![allow(unused_imports, reason = "only the paths are checked")]

const _: () = {
    use work_queue::amqp::{
        AckMode, AckToken, Argument, BrokerVersion, Channel, Confirm, Confirms, ConfirmsEvent,
        Connecting, Connection, ConsumeOptions, ConsumerEvent, Consuming, DIRECT_REPLY_TO,
        Declared, Delivery, ELECTION_TIME, ExchangeKind, OpenOptions, OptionalConnection, Peer,
        Prefetch, Properties, PublishEvent, QueueArguments, Route, Stalls, Tls, check_name,
        is_listening, open, silence_client_panics,
    };
};

const _: () = {
    use work_queue::amqp::connector::{Connecting, Connector, RetryFor};
};

const _: () = {
    use work_queue::base::{
        AuthMechanism, BOM, Backoff, Endpoint, ExitCode, Fault, InterruptHandle, Kind, Limit,
        Password, Reply, Scheme, SignalEscalation, UrlOptions, WhenInterrupted, concurrently,
        counted, duration, duration_in, escape, interrupt_handle, interruptible, is_ignored,
        is_interrupted, is_pid_1, is_terminal_control, jittered, keep_hangup_ignored, lock,
        milliseconds, on_signal, quoted, read_bounded, redact, replace_file, request_stop, rounded,
        run_with_timeout, signal_flag, sleep_until, spawn, split_urls, state_home, strip_bom,
        supervise, try_lock, with_password, working_directory,
    };
};

const _: () = {
    use work_queue::base::private_broker::{PID_FILE, directories, is_running, runs_here};
};

const _: () = {
    use work_queue::base::refusal::{
        Mismatch, explain, explain_handshake, is_failed_consumer, is_missing,
        is_unexplained_mismatch, lacks_replica, missing_queue, names_queue,
    };
};

const _: () = {
    use work_queue::base::system::{Memory, boot_id, cpus, load, memory, unsynced_bytes};
};

const _: () = {
    use work_queue::cli::{
        CONCEALED, CommandLine, Common, Generate, GivenOption, disable_process_inspection, main,
        parse_options, positive, without_password,
    };
};

const _: () = {
    use work_queue::control::envelope::{MAX_TEXT_BYTES, decode, encode, truncate};
};

const _: () = {
    use work_queue::control::stream::{
        Appended, Change, Pause, Reader, StreamRecord, append, exists, find_latest, pause_state,
        read_from, read_recent,
    };
};

const _: () = {
    use work_queue::history::{
        Attempt, Batch, Buffer, CutShort, Header, Origin, Outcome, RecordedBody, VERSION, Writer,
        announce_barrier, announce_start, batch_of, body_start, fed_pipe, feeds_starting_sender,
        has_barrier, now_ms, pipe_name, push_line,
    };
};

const _: () = {
    use work_queue::new_task::{
        CombinedList, Filter, Filtered, Halt, HaltMode, Link, List, ListRecord, Lookahead,
        NewTaskArgs, ResultCounts, ValueSource, run,
    };
};

const _: () = {
    use work_queue::new_task::joblog::{
        JobLog, LogMode, LoggedTasks, Resend, Row, command, format_row, has_content, list_mismatch,
    };
};

const _: () = {
    use work_queue::output::{
        Color, Fields, LogFormat, Report, SpillBuffer, Tagger, Totals, Verbosity, insert_body,
        insert_bytes, is_stdout_piped, stdout_fault, stdout_file, to_line,
    };
};

const _: () = {
    use work_queue::output::marked::{MARK_VARIABLE, NOTICES_VARIABLE, Piece, Splitter, Tag};
};

const _: () = {
    use work_queue::output::progress::{
        AfterMeter, JobBar, SendBar, TICK, TaskBars, is_in_background,
    };
};

const _: () = {
    use work_queue::publisher::{
        Client, ConfirmHandler, ConnectionEvent, Content, Driver, MessageSource, QueuePoller,
        Receipt, ResultEvent, ResultSink, ResultSource, WINDOW_BYTES,
    };
};

const _: () = {
    use work_queue::publisher::core::{
        Config, Content, Core, DeclaredBy, Destination, Input, Message, Notice, PublishOutcome,
        PublisherAction, Refusal, STALL_TIMEOUT, Scope, Sent, Size, describe,
    };
};

const _: () = {
    use work_queue::queues::{
        Auxiliary, Cancellation, Cancelled, DEFAULT_QUEUE, Declare, DeclareMode, DeclareRequest,
        Destination, GUESSED_DELAYS, Index, IndexWriter, KnownQueue, Lifetime, NEW_QUEUE_SYNC_TIME,
        ObjectType, OptionalQueue, Permission, QueueName, QueueType, RATE_TOKENS, ReplyPolicy,
        Requester, ResultsName, ResultsQueue, Stop, Thoroughness, WorkQueue, consumer_timeout,
        declare_stream, declare_stream_nowait, inspect, inspect_all, inspect_briefly,
        inspect_work_queue, lock, make_durable, may_lose_new_queue, priority_note, verify_zeros,
        version_warning,
    };
};

const _: () = {
    use work_queue::task::{
        Header, MAX_BATCH, MAX_POSITION_OF_ID, SHORT_STRING_MAX, ShortString, TRACE_CONTEXT, Task,
        TaskBody, TaskOptions, Template, is_valid_trace_value, join_values, line, new_batch,
        position_of_id, split_values, trace_headers, without_body,
    };
};

const _: () = {
    use work_queue::task::headers::{
        ACQUIRED_COUNT, AS_ARGUMENT, ATTEMPTS, DEFERRALS, DEFERRED_AT, DELIVERY_COUNT, ERROR,
        FAILED_AT, FAILED_ON, FAILURE_HEADERS, FAILURE_ID, GROUP, HOST, KEY, LOG, ON_STDIN, Place,
        QUEUE, REDELIVERIES, REPLAYED_AT, REPLAYS, RUN, SAME_OUTPUT_AS, STARTED_AT, STDERR,
        attempt, count, has_failed_on, is_ours, redeliveries, replayed, sent_since, uncounted,
        with_failure_on, without_deferrals, without_placement,
    };
};
