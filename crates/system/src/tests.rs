use std::process::Command;
use std::time::Duration;

use rustix::process::getpriority_process;
use rustix::time::clock_gettime;

use super::*;

#[test]
fn memory_that_is_written_to_is_counted_in_bytes() {
    const BYTES: u64 = 256 << 20;
    let held = std::hint::black_box(vec![1u8; BYTES as usize]);
    let resident = [rss_bytes(), portable::rss_bytes()];
    drop(held);
    for bytes in resident.into_iter().chain([peak_rss_bytes()]) {
        assert!(
            (BYTES * 9 / 10..BYTES * 3 / 2).contains(&bytes.unwrap()),
            "{bytes:?}"
        );
    }
    // On Linux this may be the peak of the parent.
    assert!(
        (BYTES * 9 / 10..memory_bytes().unwrap()).contains(&portable::peak_rss_bytes().unwrap())
    );
}

#[test]
fn this_program_can_be_started() {
    for program in [this_program(), portable::this_program()] {
        let tests = Command::new(program.unwrap())
            .arg("--list")
            .output()
            .unwrap();
        assert!(
            String::from_utf8_lossy(&tests.stdout).contains("this_program_can_be_started"),
            "{tests:?}"
        );
    }
}

#[test]
fn a_program_with_another_date_counts_as_replaced() {
    let error =
        portable::unchanged(this_program().unwrap(), &std::time::UNIX_EPOCH.into()).unwrap_err();
    assert!(error.to_string().contains("replaced"), "{error}");
}

#[test]
fn the_boot_stays_the_same_while_its_clock_goes_on() {
    for (clock, id) in [
        (BOOT_CLOCK, boot_id as fn() -> String),
        (portable::BOOT_CLOCK, portable::boot_id),
    ] {
        let before = (clock_gettime(clock), id());
        std::thread::sleep(Duration::from_millis(20));
        assert!(clock_gettime(clock) > before.0);
        assert_eq!(id(), before.1);
    }
}

#[test]
fn a_portable_boot_id_names_the_host_and_when_it_booted() {
    let id = portable::boot_id();
    let (host, booted) = id.rsplit_once('@').unwrap();
    assert_eq!(host, uname("-n"));
    assert!(booted.parse::<u64>().unwrap() > 1_600_000_000, "{id}");
}

#[test]
fn only_the_allowed_processors_count_for_the_load() {
    let load = |allowed: Option<&[usize]>| {
        let load = CpuLoad::of_allowed([(0, 0.0), (2, 1.0)].into(), allowed).unwrap();
        (load.processors, load.busy_share)
    };
    assert_eq!(load(Some(&[2])), (vec![2], 1.0));
    assert_eq!(load(None), (vec![0, 2], 0.5));
    // A container has numbered its two processors anew.
    assert_eq!(load(Some(&[2, 7])), (vec![0, 2], 0.5));
}

#[test]
fn the_kernel_is_that_of_uname() {
    assert_eq!(kernel(), Some(uname("-r")));
}

#[test]
fn a_nice_thread_leaves_the_others_as_they_are() {
    let before = getpriority_process(None).unwrap();
    for set in [set_thread_nice, portable::set_thread_nice] {
        let thread =
            std::thread::spawn(move || (set(19).is_ok(), getpriority_process(None).unwrap()));
        let (is_set, nice) = thread.join().unwrap();
        assert_eq!(nice, if is_set { 19 } else { before });
        assert_eq!(getpriority_process(None).unwrap(), before);
    }
}

#[test]
#[allow(unsafe_code)]
fn an_ignored_hangup_is_noticed() {
    for (action, is_ignored) in [(libc::SIG_IGN, true), (libc::SIG_DFL, false)] {
        // SAFETY: neither action runs code of ours.
        unsafe { libc::signal(libc::SIGHUP, action) };
        assert_eq!(hangup_is_ignored(), is_ignored);
    }
}

fn uname(flag: &str) -> String {
    String::from_utf8_lossy(&Command::new("uname").arg(flag).output().unwrap().stdout)
        .trim()
        .to_owned()
}
