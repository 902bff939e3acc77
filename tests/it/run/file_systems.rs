//! Disks whose figures and refusals differ from those of a tmpfs.

use super::User;
use crate::env::{self, Ended};

/// Mounts a disk of 1 GB with about 20 MB of room for the user `$uid`, as whom `worker` runs.
const PRELUDE: &str = r#"PATH=$PATH:/usr/sbin:/sbin
grep -qw $kind /proc/filesystems || modprobe $kind || exit 77
truncate -s 1G image && mkfs.$kind -q image > /dev/null && mkdir disk && mount -o loop image disk || exit
as_user() { setpriv --reuid $uid --regid $uid --clear-groups "$@"; }

cp "$0" program; chmod a+x ..; chmod 777 . disk
as_user sh -c 'fallocate -l 20M disk/room; n=0; while fallocate -l 5M disk/filler$((n += 1)); do :; done' 2> /dev/null
rm disk/room; sync -f disk

export XDG_STATE_HOME=$PWD/own-state; program=$PWD/program
worker() { as_user "$program" "$@"; }
"#;

/// Returns `None` if this machine cannot mount such a disk.
fn with_disk(kind: &str, uid: u32, script: &str) -> Option<Ended> {
    if !env::may_cut_power() {
        return None;
    }

    let user = User::new();
    let script = format!("kind={kind} uid={uid}; {PRELUDE}{script}");
    let command = user.wrapped(
        &["unshare", "--mount", "bash", "-c", &script],
        &user.command(""),
    );
    let ended = env::spawn(command).ended_within(4 * env::DEADLINE);

    if ended.status.code() == Some(77) {
        env::tell(&format!(
            "left out on this machine: its kernel lacks {kind}"
        ));
        return None;
    }
    Some(ended)
}

#[test]
#[ignore = "needs root"]
fn an_output_that_is_cut_silently_gets_no_name_and_holds_up_no_other_input() {
    // Large writes leave the disk with some room.
    let script = "worker run -j 1 --retries 0 --output disk/{}.out \
            'echo {} >> ran; dd if=/dev/zero of={out} bs=4M count={} 2> /dev/null; true' ::: 1 100 2
        echo $? disk/*.out $(($(grep -c 100 ran) <= 2)); worker delete --yes --job last >&2";

    for kind in ["ext4", "xfs", "btrfs"] {
        for uid in [0, 65534] {
            if let Some(ended) = with_disk(kind, uid, script) {
                assert_eq!(
                    ended.stdout, "1 disk/1.out disk/2.out 1\n",
                    "{kind}, {uid}: {ended}"
                );
            }
        }
    }
}

#[test]
#[ignore = "needs root"]
fn a_disk_can_be_unmounted_as_soon_as_a_call_has_exited() {
    let script = "rm disk/filler*; for size in 1 1 1 40M 200M; do
            cd disk && worker run 'head -c {} /dev/zero > file' ::: $size && cd .. && umount disk || exit
            mount -o loop image disk
        done";
    if let Some(ended) = with_disk("ext4", 0, script) {
        ended.expect(0);
    }
}
