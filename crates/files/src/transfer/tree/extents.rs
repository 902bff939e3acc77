//! Finds the parts of a file that hold data, so that its holes stay holes.

use std::fs::{File, Metadata};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use wq_base::disk::entries_below;

/// The size of the blocks in which `stat` counts.
const BLOCK_SIZE: u64 = 512;

/// Returns the ranges of `file` that hold data. A file without holes has one range without an end, because it may grow.
pub(super) fn data_ranges(file: &File, metadata: &Metadata) -> Vec<Range<u64>> {
    let everything = vec![Range {
        start: 0,
        end: u64::MAX,
    }];
    if !may_have_holes(metadata) {
        return everything;
    }

    let mut ranges = Vec::new();
    let mut offset = 0;
    loop {
        let start = match rustix::fs::seek(file, rustix::fs::SeekFrom::Data(offset)) {
            Ok(start) => start,
            Err(rustix::io::Errno::NXIO) => return ranges,
            Err(_) => return everything,
        };

        match rustix::fs::seek(file, rustix::fs::SeekFrom::Hole(start)) {
            Ok(end) if end > start => offset = end,
            _ => return everything,
        }
        ranges.push(start..offset);
    }
}

fn may_have_holes(file: &Metadata) -> bool {
    file.blocks().saturating_mul(BLOCK_SIZE) < file.len()
}

/// Copies the file `from` to the new file `to`, with its permissions and time.
pub(crate) fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let mut source = File::open(from)?;
    let metadata = source.metadata()?;
    let mut copy = File::create_new(to)?;

    for range in data_ranges(&source, &metadata) {
        source.seek(SeekFrom::Start(range.start))?;
        copy.seek(SeekFrom::Start(range.start))?;
        io::copy(&mut (&source).take(range.end - range.start), &mut copy)?;
    }

    copy.set_len(metadata.len())?;
    copy.set_permissions(metadata.permissions())?;
    copy.set_modified(metadata.modified()?)
}

/// Returns how many bytes of data the file at `path` has, or all files below it. Only links to files are followed.
pub(crate) fn size_of_tree(root: &Path) -> u64 {
    let size_at = |path: &Path| {
        let file = path.metadata().ok().filter(Metadata::is_file);
        file.map_or(0, |file| size_of_file(path, &file))
    };

    entries_below(root)
        .map(|entry| size_at(entry.path()))
        .fold(size_at(root), u64::saturating_add)
}

fn size_of_file(path: &Path, metadata: &Metadata) -> u64 {
    if !may_have_holes(metadata) {
        return metadata.len();
    }

    let ranges = File::open(path).map(|file| data_ranges(&file, metadata));
    let sizes = ranges
        .into_iter()
        .flatten()
        .map(|range| range.end - range.start);
    sizes.sum::<u64>().min(metadata.len())
}
