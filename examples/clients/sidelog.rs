//! A sidelog client in one file: it appends each record once, whatever breaks, and reads them back.
//!
//! ```sh
//! rustc --edition 2024 -O sidelog.rs
//! printf 'hello\nworld\n' | ./sidelog produce default
//! ./sidelog consume default [FROM | --position NAME]
//! ```
//!
//! SIDELOG_TO names the server, by default 127.0.0.1:8400; of a cluster several, as A,B,C. Rust's standard library has no
//! TLS, so this speaks plaintext: it is for a sidecar on loopback. What the bytes mean is told in docs/writing-a-client.md.
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use std::{env, fmt, thread};

const HELLO: u8 = 0x01;
const GOAWAY: u8 = 0x04;
const PRODUCE: u8 = 0x20;
const INIT_PRODUCER: u8 = 0x21;
const FETCH: u8 = 0x30;
const PUT_POSITION: u8 = 0x35;
const GET_POSITION: u8 = 0x36;

const CLASS_RETRIABLE: u8 = 1;
const CLASS_FATAL: u8 = 4;
const HAS_KEY: u8 = 1;
const HAS_HEADERS: u8 = 2;
const HAS_NO_VALUE: u8 = 4;
const RESPONSE: u8 = 1;
/// Answer with all that was acknowledged before, whichever node it is.
const LINEARIZABLE: u8 = 1;
const POSITION_NOT_FOUND: u16 = 209;
const SEQ_GAP: u16 = 303;
const POSITION_MISMATCH: u16 = 307;
const TLV_LOG_UID: u16 = 2;
const TLV_PREV_TERM: u16 = 3;
const TLV_CRITICAL: u16 = 0x8000;

const BATCH_HEAD: usize = 72;
const MAX_FRAME: u32 = 64 << 20;
const TIMEOUT: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Debug, Default, Clone, Copy)]
pub struct Record<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// Milliseconds since 1970, 0 = unknown.
    pub time: u64,
    /// Its number in the log, which gives it.
    pub offset: u64,
}

#[derive(Debug)]
pub enum Error {
    /// The server's answer is an error.
    Refused { code: u16, class: u8, retry_after: Duration, message: String },
    /// Bytes or arguments are not what they must be.
    Invalid(&'static str),
    Io(io::Error),
}

pub type Result<T> = std::result::Result<T, Error>;

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Refused { code, message, .. } => write!(f, "error {code}: {message}"),
            Self::Invalid(what) => f.write_str(what),
            Self::Io(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

fn ensure(holds: bool, otherwise: &'static str) -> Result<()> {
    holds.then_some(()).ok_or(Error::Invalid(otherwise))
}

/// A connection to the first server that answers, and to the next one when it does not any more.
pub struct Client {
    addresses: Vec<String>,
    turn: usize,
    connection: Option<Connection>,
    /// Any, until a server has said which.
    cluster: Option<[u8; 16]>,
    max_batch: usize,
}

impl Client {
    /// Takes `HOST:PORT`, or several with commas between them. The first request connects.
    pub fn new(addresses: &str) -> Self {
        let addresses = addresses.split(',').map(String::from).collect();
        Self { addresses, turn: 0, connection: None, cluster: None, max_batch: 0 }
    }

    /// Shuts out whoever has used this name for this log before.
    pub fn producer<'a>(&'a mut self, log: &'a str, name: &str) -> Result<Producer<'a>> {
        let answer = self.ask(INIT_PRODUCER, &Message::default().sized(log).sized(name).sized([]))?;
        let mut answer = Reader(&answer);
        let next = Sequence { producer: answer.u64()?, epoch: answer.u16()?, seq: answer.u64()? };
        let _window = answer.u16()?;
        Ok(Producer { client: self, log, same_log: same_log(answer.sized()?)?, next })
    }

    /// Reads the position of this name.
    pub fn position<'a>(&'a mut self, log: &'a str, name: &'a str) -> Result<Position<'a>> {
        // An empty read at the end tells which log this is. An offset means nothing in another one.
        let (at_end, min_bytes, max_bytes, max_wait_ms) = (2, 1, 1, 0);
        let start = Message::default().sized(log).raw([at_end, LINEARIZABLE]).u64(0).sized("");
        let answer = self.ask(FETCH, &start.u32(min_bytes).u32(max_bytes).u32(max_wait_ms).sized([]))?;
        let mut answer = Reader(&answer);
        answer.take(24)?; // start_offset, log_start, committed_end
        let same_log = same_log(answer.sized()?)?;
        let mut position = Position { client: self, log, name, same_log, read: TermRange::default(), offset: None };
        position.offset = position.stored()?;
        Ok(position)
    }

    /// Calls `each` for the records from an offset on, or from the first that is left, up to the end or the first error.
    pub fn consume(
        &mut self,
        log: &str,
        from: Option<u64>,
        each: impl FnMut(Record) -> io::Result<()>,
    ) -> Result<()> {
        self.consume_same(log, from, Vec::new(), &mut TermRange::default(), each)
    }

    fn consume_same(
        &mut self,
        log: &str,
        mut from: Option<u64>,
        mut same: Vec<u8>,
        read: &mut TermRange,
        mut each: impl FnMut(Record) -> io::Result<()>,
    ) -> Result<()> {
        let (min_bytes, max_bytes, max_wait_ms) = (1, 1 << 20, 0);
        loop {
            let start = Message::default().sized(log).raw([from.is_none().into(), LINEARIZABLE]).u64(from.unwrap_or(0));
            let ext = read.ext(&same, from.unwrap_or(0));
            let answer = self.ask(FETCH, &start.sized("").u32(min_bytes).u32(max_bytes).u32(max_wait_ms).sized(ext))?;
            let mut answer = Reader(&answer);
            let (first, _log_start, _end, ext) = (answer.u64()?, answer.u64()?, answer.u64()?, answer.sized()?);
            if same.is_empty() {
                same = same_log(ext)?;
            }
            if answer.0.is_empty() {
                return Ok(());
            }
            while !answer.0.is_empty() {
                let batch = answer.0;
                let records = read_batch(&mut answer)?;
                read.add(records[0].offset, records[0].offset + records.len() as u64, Reader(&batch[16..]).u64()?);
                for record in records.into_iter().filter(|record| record.offset >= first) {
                    each(record)?;
                    from = Some(record.offset + 1);
                }
            }
        }
    }

    /// Asks until there is an answer, so the request must be safe to repeat.
    fn ask(&mut self, op: u8, request: &Message) -> Result<Vec<u8>> {
        let (began, mut pause_ms) = (Instant::now(), 25);
        loop {
            let error = match self.ask_once(op, request) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            self.turn = (self.turn + 1) % self.addresses.len();
            let (passes, wait) = match error {
                // A gap before the only batch under way says that acknowledged records are gone: that does not pass.
                Error::Refused { code, class, retry_after, .. } => (class & CLASS_RETRIABLE != 0 && code != SEQ_GAP, retry_after),
                // A server is still to be tried, or one was there.
                _ => (self.turn != 0 || self.cluster.is_some(), Duration::ZERO),
            };
            if !passes || began.elapsed() > PATIENCE {
                return Err(error);
            }
            if !wait.is_zero() || self.turn == 0 {
                thread::sleep(wait.max(Duration::from_millis(random() % pause_ms)));
                pause_ms = (2 * pause_ms).min(2000);
            }
        }
    }

    /// An error drops the connection.
    fn ask_once(&mut self, op: u8, request: &Message) -> Result<Vec<u8>> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect()?,
        };
        let answer = connection.exchange(op, request)?;
        self.connection = Some(connection);
        Ok(answer)
    }

    fn connect(&mut self) -> Result<Connection> {
        let limit = Duration::from_secs(if self.addresses.len() > 1 { 1 } else { 10 });
        let mut connection = Connection::open(&self.addresses[self.turn], limit)?;
        let (minor, never_idle, features) = (0, u32::MAX, 0);
        let hello = Message::default().u16(minor).u32(MAX_FRAME).u32(never_idle).u64(features);
        let answer = connection.exchange(HELLO, &hello.raw(self.cluster.unwrap_or_default()).sized("rust/1").sized([]))?;
        let mut answer = Reader(&answer);
        answer.take(18)?; // minor, max_frame, idle_ms, features
        self.cluster = Some(answer.array()?);
        let _node = answer.sized()?;
        self.max_batch = answer.u32()? as usize;
        Ok(connection)
    }
}

struct Connection {
    stream: TcpStream,
    last_id: u32,
}

impl Connection {
    fn open(address: &str, limit: Duration) -> Result<Self> {
        let mut attempt = Err(io::ErrorKind::AddrNotAvailable.into());
        for address in address.to_socket_addrs()? {
            attempt = attempt.or_else(|_| TcpStream::connect_timeout(&address, limit));
        }
        let mut stream = attempt?;
        let silence = Some(TIMEOUT + Duration::from_secs(10));
        stream.set_read_timeout(silence)?;
        stream.set_write_timeout(silence)?;
        stream.set_nodelay(true)?;
        stream.write_all(b"\xfaSLGC\x01\x01\x00")?;
        let mut connection = Self { stream, last_id: 0 };
        ensure(connection.read(8)? == b"\xfaSLGC\x01\x00\x00", "no sidelog, or one that refuses")?;
        Ok(connection)
    }

    fn exchange(&mut self, op: u8, Message(request): &Message) -> Result<Vec<u8>> {
        self.last_id = self.last_id % u32::MAX + 1;
        let frame = Message::default().u32(8 + request.len() as u32).raw([op, 0, 0, 0]).u32(self.last_id).raw(request);
        self.stream.write_all(&frame.0)?;
        loop {
            let head = self.read(12)?;
            let mut head = Reader(&head);
            let (length, [op, flags], status, id) = (head.u32()?, head.array()?, head.u16()?, head.u32()?);
            ensure((8..=MAX_FRAME).contains(&length), "a frame has a wrong length")?;
            let answer = self.read(length as usize - 8)?;
            let mut fields = Reader(&answer);
            if op == GOAWAY && answer.get(2).is_some_and(|class| class & CLASS_FATAL != 0) {
                return Err(read_error(fields.u16()?, fields)?);
            }
            // Anything else is a PING, and the next request is as good as its answer.
            if id == self.last_id && flags & RESPONSE != 0 {
                return if status == 0 { Ok(answer) } else { Err(read_error(status, fields)?) };
            }
        }
    }

    fn read(&mut self, size: usize) -> io::Result<Vec<u8>> {
        let mut data = vec![0; size];
        self.stream.read_exact(&mut data)?;
        Ok(data)
    }
}

fn read_error(code: u16, mut fields: Reader) -> Result<Error> {
    let [class, _] = fields.array()?;
    let retry_after = Duration::from_millis(fields.u32()?.into());
    Ok(Error::Refused { code, class, retry_after, message: String::from_utf8_lossy(fields.sized()?).into() })
}

/// Appends to a log. Its batches have numbers, so that one which is sent again is stored once.
pub struct Producer<'a> {
    client: &'a mut Client,
    log: &'a str,
    same_log: Vec<u8>,
    next: Sequence,
}

/// What tells a batch from all others.
#[derive(Default)]
pub(crate) struct Sequence {
    producer: u64,
    epoch: u16,
    seq: u64,
}

impl Producer<'_> {
    /// Stores them in order, in as few batches as the server takes. After `Ok` all are on disk.
    /// After an error some of the first may be, and the producer is of no more use.
    pub fn append<'r>(&mut self, records: impl IntoIterator<Item = Record<'r>>) -> Result<()> {
        let (mut batch, mut size) = (Vec::new(), BATCH_HEAD);
        for record in records {
            let encoded = record.encode()?;
            if size + encoded.len() > self.client.max_batch || batch.len() == 65535 {
                self.send(&batch)?;
                (batch, size) = (Vec::new(), BATCH_HEAD);
            }
            size += encoded.len();
            batch.push(encoded);
        }
        self.send(&batch)
    }

    fn send(&mut self, records: &[Vec<u8>]) -> Result<()> {
        if !records.is_empty() {
            let (any_offset, no_fence) = (u64::MAX, 0);
            let head = Message::default().sized(self.log).u16(0).u32(TIMEOUT.as_millis() as u32).u64(any_offset).u64(no_fence);
            self.client.ask(PRODUCE, &head.sized(&self.same_log).raw(encode_batch(records, &self.next)))?;
            self.next.seq += 1;
        }
        Ok(())
    }
}

/// A reader's next offset, stored in the log under a name.
pub struct Position<'a> {
    client: &'a mut Client,
    log: &'a str,
    name: &'a str,
    same_log: Vec<u8>,
    read: TermRange,
    /// `None` until one is stored.
    pub offset: Option<u64>,
}

impl Position<'_> {
    /// Calls `each` for the records from here up to the end or the first error. It stores nothing.
    pub fn consume(&mut self, each: impl FnMut(Record) -> io::Result<()>) -> Result<()> {
        self.client.consume_same(self.log, self.offset, self.same_log.clone(), &mut self.read, each)
    }

    /// Call it after the work is done, with the last record's offset + 1.
    /// It is refused with POSITION_MISMATCH if another reader has moved the position.
    pub fn store(&mut self, offset: u64) -> Result<()> {
        let expected = self.offset.unwrap_or(0);
        let change = Message::default().sized(self.log).sized(self.name).u64(offset).u64(expected);
        match self.client.ask(PUT_POSITION, &change.sized(self.read.ext(&self.same_log, offset))) {
            Ok(_) => {}
            // After a lost answer, the repeated request finds its own change.
            Err(Error::Refused { code: POSITION_MISMATCH, .. }) if self.stored()? == Some(offset) => {}
            Err(error) => return Err(error),
        }
        self.offset = Some(offset);
        Ok(())
    }

    fn stored(&mut self) -> Result<Option<u64>> {
        let request = Message::default().sized(self.log).sized(self.name).sized(&self.same_log);
        match self.client.ask(GET_POSITION, &request) {
            Ok(answer) => Reader(&answer).u64().map(Some),
            Err(Error::Refused { code: POSITION_NOT_FOUND, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// The records from `start` to before `end` have this term. A log without fsync can lose its newest records in a
/// crash. New records then get their offsets, but have a higher term.
#[derive(Default)]
struct TermRange {
    start: u64,
    end: u64,
    term: u64,
}

impl TermRange {
    /// Returns the optional fields of a request at this offset, which the server refuses after such a rollback.
    fn ext(&self, same_log: &[u8], offset: u64) -> Vec<u8> {
        if offset <= self.start || offset > self.end {
            return same_log.to_vec();
        }
        Message(same_log.to_vec()).u16(TLV_PREV_TERM).sized(self.term.to_be_bytes()).0
    }

    fn add(&mut self, start: u64, end: u64, term: u64) {
        let start = if term == self.term { start.min(self.start) } else { start };
        *self = TermRange { start, end, term };
    }
}

/// Turns the optional fields of a log's first answer into those of later requests. These are refused if it is another log by then.
fn same_log(ext: &[u8]) -> Result<Vec<u8>> {
    let mut ext = Reader(ext);
    loop {
        if let (TLV_LOG_UID, uid) = (ext.u16()?, ext.sized()?) {
            return Ok(Message::default().u16(TLV_CRITICAL | TLV_LOG_UID).sized(uid).0);
        }
    }
}

impl<'a> Record<'a> {
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        let flags = self.key.map_or(0, |_| HAS_KEY) | self.value.map_or(HAS_NO_VALUE, |_| 0);
        let mut fields = Message(vec![flags]).u64(self.time);
        if let Some(key) = self.key {
            ensure(key.len() <= 65535, "a key has at most 65,535 bytes")?;
            fields = fields.sized(key);
        }
        let Message(fields) = fields.raw(self.value.unwrap_or_default());
        Ok(Message::default().u32(fields.len() as u32).raw(fields).0)
    }

    fn read(body: &mut Reader<'a>, offset: u64) -> Result<Self> {
        let length = body.u32()?;
        let mut fields = Reader(body.take(length as usize)?);
        let ([flags], time) = (fields.array()?, fields.u64()?);
        let key = if flags & HAS_KEY != 0 { Some(fields.sized()?) } else { None };
        if flags & HAS_HEADERS != 0 {
            for _ in 0..fields.u16()? {
                let (_name, _value) = (fields.sized()?, fields.sized()?);
            }
        }
        let value = (flags & HAS_NO_VALUE == 0).then_some(fields.0);
        ensure(flags < 8 && time < 1 << 53 && (value.is_some() || fields.0.is_empty()), "a record is damaged")?;
        Ok(Self { key, value, time, offset })
    }
}

pub(crate) fn encode_batch(records: &[Vec<u8>], number: &Sequence) -> Vec<u8> {
    let body = records.concat();
    let sizes = Message::default().u32(body.len() as u32).u32(records.len() as u32);
    let Message(covered) = sizes.u16(0).u16(number.epoch).u64(number.producer).u64(number.seq).raw(&body);
    let Message(head) = Message(vec![0; 32]).u32(crc32(&covered)).raw(&covered[..28]); // the server fills in the zeros
    Message::default().raw("SLB1").u32(crc32(&head)).raw(head).raw(body).0
}

/// The records of the next batch, without their headers; or an error where a bit of it is wrong.
pub(crate) fn read_batch<'a>(from: &mut Reader<'a>) -> Result<Vec<Record<'a>>> {
    let batch = from.0;
    let mut head = Reader(from.take(BATCH_HEAD)?);
    ensure(head.take(4)? == b"SLB1" && head.u32()? == crc32(head.0), "the head of a batch is damaged")?;
    let (_index, _term, first, _time) = (head.u64()?, head.u64()?, head.u64()?, head.u64()?);
    let (body_crc, size, count, packing) = (head.u32()?, head.u32()? as usize, head.u32()?, head.u16()?);
    let mut body = Reader(from.take(size)?);
    ensure(body_crc == crc32(&batch[44..BATCH_HEAD + size]), "a batch is damaged")?;
    ensure(packing == 0, "a batch is compressed, and this client cannot unpack it")?;
    let records = (0..count).map(|n| Record::read(&mut body, first + u64::from(n))).collect::<Result<_>>()?;
    ensure(count > 0 && body.0.is_empty(), "a batch has another number of records than it says")?;
    Ok(records)
}

/// The CRC-32 of zlib and PNG, bit by bit: short, and slower than with a table.
fn crc32(data: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xedb8_8320);
    !data.iter().fold(!0, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), shift))
}

/// The standard library has random numbers only in the keys of its hash tables.
fn random() -> u64 {
    RandomState::new().hash_one(())
}

/// Is built field by field.
#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    fn raw(mut self, bytes: impl AsRef<[u8]>) -> Self {
        self.0.extend_from_slice(bytes.as_ref());
        self
    }
    fn sized(self, bytes: impl AsRef<[u8]>) -> Self {
        self.u16(bytes.as_ref().len() as u16).raw(bytes)
    }
    fn u16(self, number: u16) -> Self {
        self.raw(number.to_be_bytes())
    }
    fn u32(self, number: u32) -> Self {
        self.raw(number.to_be_bytes())
    }
    fn u64(self, number: u64) -> Self {
        self.raw(number.to_be_bytes())
    }
}

/// What is left of a message that is taken apart.
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, size: usize) -> Result<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(size).ok_or(Error::Invalid("an answer is not whole"))?;
        self.0 = rest;
        Ok(taken)
    }
    fn sized(&mut self) -> Result<&'a [u8]> {
        let size = self.u16()?;
        self.take(size.into())
    }
    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("N bytes were taken"))
    }
    fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_be_bytes)
    }
    fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_be_bytes)
    }
    fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_be_bytes)
    }
}

fn client_from_environment() -> Result<Client> {
    let setting = |name| env::var(name).ok().filter(|value| !value.is_empty());
    ensure(setting("SIDELOG_TLS_DIR").is_none(), "this client has no TLS: unset SIDELOG_TLS_DIR, and use a sidecar on loopback")?;
    Ok(Client::new(setting("SIDELOG_TO").as_deref().unwrap_or("127.0.0.1:8400")))
}

fn produce_lines(log: &str) -> Result<()> {
    let mut client = client_from_environment()?;
    let mut producer = client.producer(log, &format!("rust-{:016x}", random()))?;
    let (mut input, mut text) = (BufReader::with_capacity(1 << 16, io::stdin()), Vec::new());
    while input.read_until(b'\n', &mut text)? > 0 {
        // The lines that have come by now go together.
        if !input.buffer().contains(&b'\n') {
            let lines = text.strip_suffix(b"\n").unwrap_or(&text).split(|&byte| byte == b'\n');
            producer.append(lines.map(|line| Record { value: Some(line), ..Record::default() }))?;
            text.clear();
        }
    }
    Ok(())
}

fn print_lines(log: &str, from: Option<&str>) -> Result<()> {
    let from = from.map(str::parse).transpose().map_err(|_| Error::Invalid("FROM must be an offset, such as 42"))?;
    let mut output = BufWriter::new(io::stdout());
    client_from_environment()?.consume(log, from, |record| print_line(&mut output, record))?;
    Ok(output.flush()?)
}

fn print_from_position(log: &str, name: &str) -> Result<()> {
    let mut client = client_from_environment()?;
    let mut position = client.position(log, name)?;
    let (mut output, mut end) = (BufWriter::new(io::stdout()), None);
    position.consume(|record| {
        end = Some(record.offset + 1);
        print_line(&mut output, record)
    })?;
    output.flush()?;
    end.map_or(Ok(()), |end| position.store(end))
}

fn print_line(output: &mut impl Write, record: Record) -> io::Result<()> {
    output.write_all(record.value.unwrap_or_default())?;
    output.write_all(b"\n")
}

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    let outcome = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["produce", log] => produce_lines(log),
        ["consume", log] => print_lines(log, None),
        ["consume", log, from] => print_lines(log, Some(from)),
        ["consume", log, "--position", name] => print_from_position(log, name),
        _ => {
            eprintln!("usage: sidelog produce LOG | consume LOG [FROM | --position NAME]");
            return ExitCode::FAILURE;
        }
    };
    if let Err(error) = outcome {
        eprintln!("sidelog: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
