//! The unit in which the streams of `--transfer` cross an ssh session: a tag, two numbers, and any data.

use std::io::{self, IoSlice, Read, Write};

/// The most data in a packet on a slow link. This is the size of a packet of ssh.
pub(super) const SMALL_DATA: usize = 32 * 1024;

/// The most data in any packet. Each packet passes through six threads, so a fast link needs large packets.
pub(super) const MAX_DATA: usize = 256 * 1024;

const OPEN: u8 = 0;
const DATA: u8 = 1;
const CLOSE: u8 = 2;
const CONFIRM: u8 = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FilePacket {
    /// The host starts the stream with this ID.
    Open(u32),
    Data(u32, Vec<u8>),
    /// The packet's sender neither writes nor reads this stream any more.
    Close(u32),
    /// The packet's sender has taken this many more `bytes` of data, from any streams, at `sent_ms` by its own clock.
    Confirm {
        bytes: u32,
        sent_ms: u32,
    },
}

impl FilePacket {
    /// Writes `prefix` and the packet, without copying its data.
    pub fn write(&self, prefix: &[u8], to: &mut impl Write) -> io::Result<()> {
        let (tag, id, count, data) = match self {
            Self::Open(id) => (OPEN, *id, 0, &[][..]),
            Self::Data(id, data) => (DATA, *id, length(data), &data[..]),
            Self::Close(id) => (CLOSE, *id, 0, &[][..]),
            Self::Confirm { bytes, sent_ms } => (CONFIRM, *sent_ms, *bytes, &[][..]),
        };
        let header = [prefix, &[tag], &id.to_be_bytes(), &count.to_be_bytes()].concat();

        let slices = [IoSlice::new(&header), IoSlice::new(data)];
        let written = match to.write_vectored(&slices) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
            written => written?,
        };
        to.write_all(&header[written.min(header.len())..])?;
        to.write_all(&data[written.saturating_sub(header.len())..])
    }

    pub fn read(from: &mut impl Read) -> io::Result<Self> {
        let mut header = [0; 9];
        from.read_exact(&mut header)?;
        let [tag, id @ .., _, _, _, _] = header;
        let [_, _, _, _, _, count @ ..] = header;
        let id = u32::from_be_bytes(id);
        let count = u32::from_be_bytes(count);

        match tag {
            OPEN => Ok(Self::Open(id)),
            DATA if (1..=MAX_DATA).contains(&(count as usize)) => {
                let mut data = Vec::with_capacity(count as usize);
                if from.take(count.into()).read_to_end(&mut data)? < count as usize {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                Ok(Self::Data(id, data))
            }
            CLOSE => Ok(Self::Close(id)),
            CONFIRM => Ok(Self::Confirm {
                bytes: count,
                sent_ms: id,
            }),
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "invalid packet")),
        }
    }
}

pub(super) fn length(data: &[u8]) -> u32 {
    u32::try_from(data.len()).unwrap_or(u32::MAX)
}
