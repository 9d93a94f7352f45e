//! Every struct and enum that 1f31d85 made public and that can't grow, with all its fields and variants. This only has to
//! compile. If it doesn't, programs of users don't either: put the new field or variant into a new type.

macro_rules! structs {
    ($($name:ident $(<$of:ty>)? { $($field:ident)* })*) => {
        $(const _: fn(&$name $(<$of>)?) = |$name { $($field),* }| ();)*
    };
}

macro_rules! enums {
    ($($name:ident { $($variant:ident $(($($value:ident)*))? $({$($field:ident)*})?)* })*) => {
        $(const _: fn(&$name) = |it| match it { $($name::$variant $(($($value),*))? $({$($field),*})? => ()),* };)*
    };
}

mod cli_storage {
    use s3mq::cli::storage::*;
    structs! {
        StorageArgs { s3_backend endpoint bucket region addressing ca_cert insecure create_bucket no_hedging deadlines }
    }
    enums! {
        BackendArg { Embedded Minio S3 }
    }
}

mod config {
    use s3mq::config::*;
    structs! {
        ArrivalArgs { arrival seed }
        CheckpointArgs { checkpoint_interval }
        CommitArgs { autocommit_duration_ms }
        DeadlineArgs { request_timeout_seconds retry_timeout_seconds stall_timeout_seconds }
        KeyArgs { keys key_distribution partition_by }
        MessageArgs { message_size payload data_encoding data_compression }
        OutputArgs { output_dir raw_output prefix keep_data json }
        PayloadFileArgs { payload_file payload_format }
        PercentileArgs { percentiles }
        PollArgs { poll poll_interval_ms }
        ProcessArgs { producers consumers tables }
        RetentionArgs { retention }
        RunArgs { seconds_to_stream processes arrival keys commit group_commit checkpoint retention preload_versions
            consumer_pause subscription timeline percentiles warmup_seconds measured_seconds }
        SubscriptionConfig { name options receivers receiver_queue_size work_time nack_rate }
        TimelineArgs { interval_seconds }
        WorkTime { mean_us is_exponential }
        WriteArgs { append_to_existing }
    }
    enums! {
        CommitInterval { Auto Ms(a) }
        PollPolicy { Adaptive Fixed Auto }
    }
}

mod consumer {
    use s3mq::consumer::*;
    structs! {
        Config { queue expected_messages producers log_frequency warmup measured wait_timeout drain_timeout commit_interval
            pause interval percentiles subscription }
        Pause { after length }
    }
    enums! {
        ConsumerError { Queue(a) Subscription(a) Sink(a) }
    }
}

mod events {
    use s3mq::events::*;
    structs! {
        CheckpointCounts { made failed skipped abandoned }
        Consumed { summary sample }
        ConsumerSummary { ended received warmup beyond_window latency percentiles latency_since_handed_over stages
            negative_latencies unreadable unstamped lost_untracked lost_files retractions open_streams integrity
            cold_open_seconds discovery first_version last_version receiving_seconds wall_clock_step_us store_clock
            store_stalls recovery_seconds pause subscription resources requests running_requests steady_load }
        MaintenanceRound { maintained started_us seconds }
        Mark { kind version started_us seconds bytes outcome }
        OpenStream { by seconds_before_end is_sending }
        PauseSummary { ended_us seconds behind_messages behind_seconds usual_latency_us messages messages_per_second
            caught_up_seconds peak_rss_bytes }
        Produced { by summary times }
        ProducerSummary { planned committed sending_seconds achieved_rate send_delay held_up_seconds files data_bytes
            file_bytes commits commit_retries conflicts wasted_data_puts wasted_commit_puts commit_time cold_open_seconds
            checkpoints checkpoint_requests resources interrupted store_server wall_clock_step_us store_clock store_stalls
            requests running_requests steady_load }
        ProducerTimes { send_delay commit_time }
        ReceivedInterval { index messages latencies lag_us is_behind rss_bytes }
        SentInterval { index messages send_delays commit_times rss_bytes }
        SubscriptionSummary { activity permits }
    }
    enums! {
        Ended { Expected EndOfStream StillSending WaitTimeout DrainTimeout Interrupted }
        Event { Ready Progress{messages unanswered_seconds} Sent(a) Received(a) Mark(a) Checkpointed{version requests}
            Preloaded{last_version checkpoints seconds} Maintained(a) Subscription(a) Produced(a) Consumed(a) Failed{error
            exit_code requests} }
        MarkKind { Checkpoint }
    }
}

mod exit {
    use s3mq::exit::*;
    structs! {
        Failure { exit message }
    }
    enums! {
        Exit { Ok Failed Usage Lossy AssertionFailed Interrupted }
    }
}

mod machine {
    use s3mq::machine::*;
    structs! {
        Machine { cpu processors memory_bytes os kernel }
        ResourceUsage { cpu_seconds peak_rss_bytes longest_pause_seconds cpu_quota throttled_share }
    }
}

mod measure {
    use s3mq::measure::*;
    structs! {
        ChosenPercentile { percentile us supported }
        Integrity<()> { streams }
        LatencySummary { count min_us mean_us p50_us p75_us p85_us p95_us p99_us max_us unsupported_percentiles }
        PercentileRow { time_from_start_seconds percentiles_seconds }
        Sample { latencies stages since_handed_over }
        StageSummary { stage count negative mean_us p50_us p99_us unsupported_percentiles }
        StreamIntegrity<()> { stream received ended_with lost first_lost duplicated out_of_order beyond_end
            received_ranges }
    }
    enums! {
        Follows { All FromTheFirst APart }
        Stage { HandedOver Sealed Queued Encoded Stored CommitSent Discovered Fetched Decoded Delivered }
    }
}

mod producer {
    use s3mq::producer::*;
    structs! {
        Config { queue schedule grace commit_interval max_batch_bytes message_size padding records keys interval }
    }
    enums! {
        Arrival { Uniform Poisson Burst }
        KeyDistribution { Uniform Zipf }
        Padding { Text Random }
        PartitionBy { RoundRobin Key }
        PayloadFormat { Lines LengthPrefixed }
        Schedule { Paced{rate messages arrival seed share} Flood{messages} FloodFor(a) }
    }
}

mod report {
    use s3mq::report::*;
    structs! {
        BesidePause { other_consumers commit_time }
        Bounds { min_us max_us }
        Cost { requests_usd_per_hour requests_usd_per_month consumer_usd_per_month requests_usd_per_million_messages
            retention_usd_per_month storage_usd_per_month idle_usd_per_month machines_usd_per_month }
        Deadlines { requests drain_timeout_seconds }
        FaultCount { position rule matcher action matched fired }
        FaultRules { file seed rules }
        FleetReport { hosts requests uncertainty_us }
        Host { name machine cpu_quota max_open_files }
        HostReport { host roles offset_us offset_before offset_after }
        KafkaInfo { librdkafka_version brokers partitions replication_factor settings durability is_durable }
        Load { puts gets lists bytes_sent bytes_received }
        PauseEffect { during_pause otherwise }
        PayloadFile { file format records mean_bytes }
        Prices { name as_of source put_list_per_million get_per_million storage_gb_month upload_gb retrieval_gb
            machines_hour }
        Process<()> { name number table account }
        RssGrowth { producer consumer }
        RunInfo { version deltalake_version build_profile begun tags store kafka workers store_model faults deadlines run
            message payload_file poll poll_interval_ms notifications hedging unsigned_payload prices objective
            broker_usd_per_month machine }
        StepReport { rate transport fleet verdict cost round_trips_us unsent timeline_start_us marks retention faults
            bench_pause_seconds rss_growth pause_effect producer consumer producers consumers }
        StoreModel { name seed key_lock_ms notifications operations }
        Usage { producer checkpoints consumer messages file_bytes seconds }
        Verdict { outcome harness_bound reasons }
    }
    enums! {
        Outcome { Sustained Degrading Collapsed Lossy }
    }
}

mod limits {
    use s3mq_limits::*;
    structs! {
        CpuQuota { processors periods throttled_periods }
    }
}

mod queue {
    use s3mq_queue::*;
    structs! {
        Activity { acknowledged redelivered dead_lettered unacknowledged awaiting_redelivery removed_versions cursor_writes
            waits waited_seconds }
        Appended { messages files data_bytes file_bytes commits commit_retries conflicts last_version }
        BatchPart { batch messages }
        Checkpoint { version started_us seconds outcome requests }
        CheckpointOptions { requests_at_once append_to_existing entries }
        ConsumerOptions { start poll max_inflight_messages max_inflight_bytes ignore_removes anchor }
        DataFormat { encoding compression }
        Discovery { notified polled why_no_notifications }
        EndOfStream { by count committed_us version }
        Foreign { first count is_at_least }
        LostFile { version position path rows origin reason }
        Origin { by first_seq rows }
        Owned { tables foreign }
        Position { version file message }
        PreloadOptions { versions checkpoint_interval columns append_to_existing anchor }
        Preloaded { last_version checkpoints }
        ProducerEpoch { producer epoch }
        ProducerOptions { producer_id data_format columns max_inflight_batches anchor checkpoint_interval checkpoint_by
            group_commit append_to_existing notices }
        ProducerStamps { handed_over sealed_us queued_us encoded_us stored_us }
        RetentionOptions { retention deleted_file_retention compact files_a_commit keep_unacknowledged clear_append_only }
        Stamps { producer commit_sent_us discovered_us fetched_us decoded_us }
        SubscriptionOptions { subscription_type consumer lease ack_interval nack_delay ack_timeout max_redeliveries
            max_ack_holes max_entries max_read_bytes }
        SubscriptionStats { name subscription_type backlog unacknowledged mark_delete_position read_position versions_behind
            ack_holes held_by consumers }
        Transaction { app_id expected next }
        Writers { producers group_commit }
    }
    enums! {
        CheckpointBy { Thread Other(a) }
        CheckpointOutcome { Made Failed Skipped Abandoned }
        DataCompression { None Lz4 Zstd }
        DataEncoding { Plain Prefix }
        Delivery { Messages(a) Lost(a) Removed(a) End(a) }
        LeaseError { Held{key holder} Superseded{key generation holder} Foreign(a) Ended(a) NoConditions(a) Store{key
            detail} }
        Notice { Committed{version took_us} Checkpoint(a) }
        OptionalColumn { Key DueUs }
        Poll { Adaptive{expected} Fixed{interval} }
        QueueError { Storage(a) Request{what detail} Stalled{place answer seconds detail} Commit{version attempts seconds
            detail} Table{action place detail} Unsupported{action place reason} ForeignTable(a) Foreign{place foreign}
            Gap{missing next} CleanedAway{gone oldest} Unreadable{lost detail} MadeAnew{place known} TxnConflict{place
            app_id} Vanished{place gone} BadEntry{version detail} Checkpoint(a) Batch(a) RowsRemoved{version} TaskEnded(a) }
        Received { Batch(a) End(a) Lost(a) }
        Start { Earliest Latest Version(a) }
        SubscriptionError { Queue(a) Lease(a) Held{name holder} OtherType{name existing} NotCumulative{name
            subscription_type} Missing{name place} }
        SubscriptionType { Exclusive Failover Shared KeyShared }
        WaitReason { Data Reads Permits Keys Acknowledgements Lease }
    }
}

mod queue_storage {
    use s3mq_queue::storage::*;
    structs! {
        Config { backend endpoint addressing bucket region credentials request_timeout retry_timeout stall_timeout trust }
        LakePath { bucket prefix }
        Outage { from_ns until_ns }
        Overrides { endpoint bucket region addressing request_timeout retry_timeout stall_timeout trust }
        RequestRow { purpose attempts failed throttled bytes_sent bytes_received }
        Requests { rows }
        RoundTrip { request sorted_us }
        StoreClock { offset_us uncertainty_us stepped }
        StoreStalls { count longest_seconds total_seconds }
    }
    enums! {
        Addressing { Path Virtual }
        Backend { Minio S3 }
        ConfigError { Missing(a b) HalfAKey(a b) Endpoint(a b) NoCertificates(a) NoHostName(a) Authorities(a) Bucket(a) }
        Credentials { Static{access_key secret_key} Chain }
        Needs { Read Write Delete }
        Purpose { DataPut CommitPut CommitGetHit CommitGetMiss DataGet List Checkpoint Delete Other HedgedGet HedgedPut
            Listen }
        StorageError { Failing(a) Credentials(a) Other(a) }
        Trust { System Also(a) Anyone }
    }
}

mod server {
    use s3mq_server::*;
    structs! {
        Config { listen data_dir buckets upstream credentials model faults limits }
        Credentials { access_key secret_key }
        FaultCount { position rule matcher action matched fired }
        Limits { max_object_bytes max_memory_bytes idle_timeout }
    }
}
