import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.net.*;
import java.nio.*;
import java.nio.file.*;
import java.security.*;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ThreadLocalRandom;
import java.util.zip.*;
import javax.net.ssl.*;

/**
 * A sidelog client in one file: it appends each record once, whatever breaks, and reads them back. It is a connection to the
 * first server that answers, and to the next one when it does not any more; for one thread at a time.
 *
 * <pre>
 * printf 'hello\nworld\n' | java Sidelog.java produce default
 * java Sidelog.java consume default [FROM | --position NAME]
 * </pre>
 *
 * SIDELOG_TO names the server, by default 127.0.0.1:8400; of a cluster several, as A,B,C. With SIDELOG_TLS_DIR, a folder
 * as {@code sidelog certs} makes it, all goes through TLS. What the bytes mean is told in docs/writing-a-client.md.
 */
public final class Sidelog implements Closeable {
  /** Makes {@link #consume} begin with the first record that is left. */
  public static final long EARLIEST = -1;

  private static final int HELLO = 0x01, GOAWAY = 0x04, PRODUCE = 0x20, INIT_PRODUCER = 0x21, FETCH = 0x30;
  private static final int PUT_POSITION = 0x35, GET_POSITION = 0x36;
  private static final int RETRIABLE = 1, FATAL = 4; // bits of an error's class
  private static final int KEY = 1, HEADERS = 2, NO_VALUE = 4; // the flags of a record
  private static final int RESPONSE = 1;
  private static final int LINEARIZABLE = 1; // answer with all that was acknowledged before, whichever node it is
  private static final int POSITION_NOT_FOUND = 209, SEQ_GAP = 303, POSITION_MISMATCH = 307;
  private static final int TLV_LOG_UID = 2, TLV_PREV_TERM = 3, TLV_CRITICAL = 0x8000;
  private static final long PREFACE = 0xfa534c4743010100L, ACCEPTED = 0xfa534c4743010000L;
  private static final int BATCH_MAGIC = 0x534c4231, BATCH_HEAD = 72;
  private static final int MAX_FRAME = 64 << 20;
  private static final int TIMEOUT_MS = 5000;
  private static final Duration PATIENCE = Duration.ofMinutes(1);
  private static final byte[] EMPTY = {};

  /** Key and value may be null. The time is in milliseconds since 1970, 0 = unknown. The log gives the offset. */
  public record LogRecord(byte[] key, byte[] value, long time, long offset) {
    public LogRecord(byte[] value) {
      this(null, value, 0, -1);
    }
  }

  @FunctionalInterface
  public interface RecordHandler {
    void accept(LogRecord record) throws IOException;
  }

  /** The server's answer is an error. */
  public static final class RefusedException extends IOException {
    private static final long serialVersionUID = 1;
    public final int code;
    private final boolean passes;
    private final int retryAfterMs;

    private RefusedException(int code, ByteBuffer body) {
      super("error " + code + ": " + new String(sized(body.position(6)), UTF_8));
      this.code = code;
      // A gap before the only batch under way says that acknowledged records are gone: that does not pass.
      passes = (body.get(0) & RETRIABLE) != 0 && code != SEQ_GAP;
      retryAfterMs = body.getInt(2);
    }
  }

  private final List<URI> addresses;
  private final SSLContext tls;
  private final byte[] cluster = new byte[16]; // any, until a server has said which
  private Socket socket;
  private boolean wasConnected;
  private int turn, lastId, maxBatch;

  /** Takes HOST:PORT, or several with commas between them, and null for plaintext. The first request connects. */
  public Sidelog(String addresses, SSLContext tls) {
    this.addresses = Arrays.stream(addresses.split(",")).map(address -> URI.create("//" + address)).toList();
    this.tls = tls;
  }

  /** Shuts out whoever has used this name for this log before. */
  public Producer producer(String log, String name) throws IOException {
    return new Producer(log, ask(INIT_PRODUCER, new Message().text(log).text(name).sized(EMPTY)));
  }

  /** Appends to a log. Its batches have numbers, so that one which is sent again is stored once. */
  public final class Producer {
    private final String log;
    private final long id;
    private final int epoch;
    private final byte[] sameLog;
    private long seq;

    private Producer(String log, ByteBuffer answer) {
      this.log = log;
      id = answer.getLong();
      epoch = u16(answer);
      seq = answer.getLong();
      u16(answer); // window
      sameLog = sameLog(sized(answer));
    }

    /**
     * Stores them in order, in as few batches as the server takes. When it returns, all are on disk.
     * After an exception some of the first may be, and the producer is of no more use.
     */
    public void append(List<LogRecord> records) throws IOException {
      var batch = new ArrayList<byte[]>();
      int size = BATCH_HEAD;
      for (var record : records) {
        byte[] encoded = encode(record);
        if (size + encoded.length > maxBatch || batch.size() == 65535) {
          send(batch);
          batch.clear();
          size = BATCH_HEAD;
        }
        batch.add(encoded);
        size += encoded.length;
      }
      send(batch);
    }

    private void send(List<byte[]> records) throws IOException {
      if (records.isEmpty()) return;
      long anyOffset = -1, noFence = 0;
      var head = new Message().text(log).u16(0).u32(TIMEOUT_MS).u64(anyOffset).u64(noFence).sized(sameLog);
      ask(PRODUCE, head.raw(encodeBatch(records, id, epoch, seq)));
      seq++;
    }
  }

  /** Reads the position of this name. */
  public Position position(String log, String name) throws IOException {
    // An empty read at the end tells which log this is. An offset means nothing in another one.
    int atEnd = 2, minBytes = 1, maxBytes = 1, maxWaitMs = 0;
    var start = new Message().text(log).u8(atEnd).u8(LINEARIZABLE).u64(0).text("");
    var answer = ask(FETCH, start.u32(minBytes).u32(maxBytes).u32(maxWaitMs).sized(EMPTY));
    take(answer, 24); // start_offset, log_start, committed_end
    return new Position(log, name, sameLog(sized(answer)));
  }

  /** A reader's next offset, stored in the log under a name. */
  public final class Position {
    private final String log, name;
    private final byte[] sameLog;
    private final TermRange read = new TermRange();
    private long offset;

    private Position(String log, String name, byte[] sameLog) throws IOException {
      this.log = log;
      this.name = name;
      this.sameLog = sameLog;
      offset = stored();
    }

    /** {@link #EARLIEST} until one is stored. */
    public long offset() {
      return offset;
    }

    /** Hands over the records from here up to the end. It stores nothing. */
    public void consume(RecordHandler each) throws IOException {
      Sidelog.this.consume(log, offset, sameLog, read, each);
    }

    /**
     * Call it after the work is done, with the last record's offset + 1.
     * It is refused with POSITION_MISMATCH if another reader has moved the position.
     */
    public void store(long next) throws IOException {
      long expected = offset == EARLIEST ? 0 : offset;
      try {
        ask(PUT_POSITION, new Message().text(log).text(name).u64(next).u64(expected).sized(read.ext(sameLog, next)));
      } catch (RefusedException refused) {
        // After a lost answer, the repeated request finds its own change.
        if (refused.code != POSITION_MISMATCH || stored() != next) throw refused;
      }
      offset = next;
    }

    private long stored() throws IOException {
      try {
        return ask(GET_POSITION, new Message().text(log).text(name).sized(sameLog)).getLong();
      } catch (RefusedException refused) {
        if (refused.code == POSITION_NOT_FOUND) return EARLIEST;
        throw refused;
      }
    }
  }

  /** Hands over the records from an offset on, or from {@link #EARLIEST}, up to the end. */
  public void consume(String log, long from, RecordHandler each) throws IOException {
    consume(log, from, EMPTY, new TermRange(), each);
  }

  /**
   * The records from start to before end have this term. A log without fsync can lose its newest records in a crash.
   * New records then get their offsets, but have a higher term.
   */
  private static final class TermRange {
    private long start, end, term;

    /** Returns the optional fields of a request at this offset, which the server refuses after such a rollback. */
    byte[] ext(byte[] sameLog, long offset) {
      if (offset <= start || offset > end) return sameLog;
      var fields = ByteBuffer.allocate(sameLog.length + 12).put(sameLog);
      return fields.putShort((short) TLV_PREV_TERM).putShort((short) 8).putLong(term).array();
    }

    void add(long start, long end, long term) {
      this.start = term == this.term ? Math.min(start, this.start) : start;
      this.end = end;
      this.term = term;
    }
  }

  private void consume(String log, long from, byte[] same, TermRange read, RecordHandler each) throws IOException {
    int minBytes = 1, maxBytes = 1 << 20, maxWaitMs = 0;
    while (true) {
      var start = new Message().text(log).u8(from == EARLIEST ? 1 : 0).u8(LINEARIZABLE).u64(from == EARLIEST ? 0 : from).text("");
      var answer = ask(FETCH, start.u32(minBytes).u32(maxBytes).u32(maxWaitMs).sized(read.ext(same, from)));
      from = answer.getLong();
      take(answer, 16); // log_start, committed_end
      byte[] ext = sized(answer);
      if (same.length == 0) same = sameLog(ext);
      if (!answer.hasRemaining()) return;
      while (answer.hasRemaining()) {
        var batch = answer.slice();
        var records = readBatch(answer);
        read.add(records.get(0).offset, records.get(0).offset + records.size(), batch.getLong(16));
        for (var record : records) {
          if (record.offset < from) continue;
          each.accept(record);
          from = record.offset + 1;
        }
      }
    }
  }

  /** Ends the connection. The next request makes a new one. */
  @Override
  public void close() {
    try {
      if (socket != null) socket.close();
    } catch (IOException ignored) {
      // TLS could not say goodbye. Nothing depends on that.
    }
    socket = null;
  }

  /** Asks until there is an answer, so the request must be safe to repeat. */
  private ByteBuffer ask(int op, Message request) throws IOException {
    long began = System.nanoTime();
    int pauseMs = 25;
    while (true) {
      try {
        if (socket == null) connect();
        return exchange(op, request.bytes());
      } catch (IOException error) {
        close();
        turn = (turn + 1) % addresses.size();
        boolean passes = error instanceof RefusedException refused ? refused.passes : turn != 0 || wasConnected;
        if (!passes || System.nanoTime() - began > PATIENCE.toNanos()) throw error;
        int waitMs = error instanceof RefusedException refused ? refused.retryAfterMs : 0;
        if (waitMs > 0 || turn == 0) { // else the next one may be well
          sleep(Math.max(waitMs, ThreadLocalRandom.current().nextInt(pauseMs)));
          pauseMs = Math.min(2 * pauseMs, 2000);
        }
      }
    }
  }

  private static void sleep(int ms) throws InterruptedIOException {
    try {
      Thread.sleep(ms);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted between two attempts");
    }
  }

  private void connect() throws IOException {
    URI address = addresses.get(turn);
    socket = new Socket();
    socket.connect(new InetSocketAddress(address.getHost(), address.getPort()), addresses.size() > 1 ? 1000 : 10_000);
    socket.setSoTimeout(TIMEOUT_MS + 10_000);
    socket.setTcpNoDelay(true);
    if (tls != null) {
      var secure = (SSLSocket) tls.getSocketFactory().createSocket(socket, address.getHost(), address.getPort(), true);
      var parameters = secure.getSSLParameters();
      parameters.setEndpointIdentificationAlgorithm("HTTPS"); // else the certificate of any host would do
      parameters.setApplicationProtocols(new String[] {"sidelog/1"});
      secure.setSSLParameters(parameters);
      socket = secure;
    }
    socket.getOutputStream().write(new Message().u64(PREFACE).bytes());
    ensure(read(8).getLong() == ACCEPTED, "no sidelog, or one that refuses");
    int minor = 0, neverIdle = -1, features = 0;
    var hello = new Message().u16(minor).u32(MAX_FRAME).u32(neverIdle).u64(features).raw(cluster).text("java/1").sized(EMPTY);
    var answer = exchange(HELLO, hello.bytes());
    take(answer, 18); // minor, max_frame, idle_ms, features
    answer.get(cluster);
    sized(answer); // node
    maxBatch = answer.getInt();
    wasConnected = true;
  }

  private ByteBuffer exchange(int op, byte[] request) throws IOException {
    socket.getOutputStream().write(new Message().u32(8 + request.length).u8(op).u8(0).u16(0).u32(++lastId).raw(request).bytes());
    while (true) {
      var head = read(12);
      int length = head.getInt(), kind = head.get(), flags = head.get(), status = u16(head), id = head.getInt();
      ensure(length >= 8 && length <= MAX_FRAME, "a frame has a wrong length");
      var answer = read(length - 8);
      if (kind == GOAWAY && (answer.get(2) & FATAL) != 0) throw new RefusedException(u16(answer), answer.slice());
      if (id != lastId || (flags & RESPONSE) == 0) continue; // a PING, and the next request is as good as its answer
      if (status != 0) throw new RefusedException(status, answer);
      return answer;
    }
  }

  private ByteBuffer read(int size) throws IOException {
    byte[] data = socket.getInputStream().readNBytes(size);
    ensure(data.length == size, "the server has closed the connection");
    return ByteBuffer.wrap(data);
  }

  /** Turns the optional fields of a log's first answer into those of later requests. These are refused if it is another log by then. */
  private static byte[] sameLog(byte[] ext) {
    for (var fields = ByteBuffer.wrap(ext); fields.hasRemaining(); ) {
      int kind = u16(fields);
      byte[] value = sized(fields);
      if (kind == TLV_LOG_UID) return new Message().u16(TLV_CRITICAL | TLV_LOG_UID).sized(value).bytes();
    }
    return EMPTY;
  }

  static byte[] encode(LogRecord record) {
    var fields = new Message().u8((record.key != null ? KEY : 0) | (record.value == null ? NO_VALUE : 0)).u64(record.time);
    if (record.key != null) fields.sized(record.key);
    if (record.value != null) fields.raw(record.value);
    byte[] bytes = fields.bytes();
    return new Message().u32(bytes.length).raw(bytes).bytes();
  }

  static byte[] encodeBatch(List<byte[]> records, long producer, int epoch, long seq) {
    int size = records.stream().mapToInt(record -> record.length).sum();
    var batch = ByteBuffer.allocate(BATCH_HEAD + size).putInt(BATCH_MAGIC); // the server fills in bytes 8 to 39
    batch.position(44).putInt(size).putInt(records.size()).putShort((short) 0).putShort((short) epoch).putLong(producer).putLong(seq);
    records.forEach(batch::put);
    batch.putInt(40, crc32(batch, 44, BATCH_HEAD + size));
    return batch.putInt(4, crc32(batch, 8, BATCH_HEAD)).array();
  }

  /** The records of the next batch, without their headers. Throws where a bit of it is wrong. */
  static List<LogRecord> readBatch(ByteBuffer from) throws IOException {
    try {
      var batch = from.slice();
      var head = ByteBuffer.wrap(take(from, BATCH_HEAD));
      ensure(head.getInt() == BATCH_MAGIC && head.getInt() == crc32(head, 8, BATCH_HEAD), "the head of a batch is damaged");
      long first = head.getLong(24);
      int bodyCrc = head.getInt(40), size = head.getInt(44), count = head.getInt(48), packing = head.getShort(52);
      var body = ByteBuffer.wrap(take(from, size));
      ensure(bodyCrc == crc32(batch, 44, BATCH_HEAD + size), "a batch is damaged");
      ensure(packing == 0 || packing == 1, "the compression of a batch is not known here");
      if (packing == 1) body = gunzip(body);
      var records = new ArrayList<LogRecord>();
      while (body.hasRemaining()) records.add(readRecord(body, first + records.size()));
      ensure(count > 0 && count == records.size(), "a batch has another number of records than it says");
      return records;
    } catch (BufferUnderflowException cause) {
      throw new IOException("a batch is not whole", cause);
    }
  }

  private static ByteBuffer gunzip(ByteBuffer body) throws IOException {
    int size = body.getInt();
    ensure(size >= 0 && size <= MAX_FRAME, "a batch is too large");
    try (var packed = new GZIPInputStream(new ByteArrayInputStream(take(body, body.remaining())))) {
      byte[] data = packed.readNBytes(size + 1);
      ensure(data.length == size, "a batch has another size than it says");
      return ByteBuffer.wrap(data);
    }
  }

  private static LogRecord readRecord(ByteBuffer body, long offset) throws IOException {
    var fields = ByteBuffer.wrap(take(body, body.getInt()));
    int flags = Byte.toUnsignedInt(fields.get());
    long time = fields.getLong();
    byte[] key = (flags & KEY) != 0 ? sized(fields) : null;
    int headers = (flags & HEADERS) != 0 ? u16(fields) : 0;
    for (int i = 0; i < 2 * headers; i++) sized(fields); // names and values
    byte[] value = (flags & NO_VALUE) == 0 ? take(fields, fields.remaining()) : null;
    ensure(flags < 8 && time >>> 53 == 0 && !fields.hasRemaining(), "a record is damaged");
    return new LogRecord(key, value, time, offset);
  }

  private static int crc32(ByteBuffer data, int start, int end) {
    var crc = new CRC32();
    crc.update(data.slice(start, end - start));
    return (int) crc.getValue();
  }

  private static byte[] take(ByteBuffer from, int size) {
    if (size < 0 || size > from.remaining()) throw new BufferUnderflowException();
    byte[] taken = new byte[size];
    from.get(taken);
    return taken;
  }

  private static byte[] sized(ByteBuffer from) {
    return take(from, u16(from));
  }

  private static int u16(ByteBuffer from) {
    return Short.toUnsignedInt(from.getShort());
  }

  private static void ensure(boolean holds, String otherwise) throws IOException {
    if (!holds) throw new IOException(otherwise);
  }

  /** Is built field by field. */
  private static final class Message {
    private final ByteArrayOutputStream out = new ByteArrayOutputStream();

    Message u8(int number) { out.write(number); return this; }
    Message u16(int number) { return u8(number >> 8).u8(number); }
    Message u32(int number) { return u16(number >> 16).u16(number); }
    Message u64(long number) { return u32((int) (number >> 32)).u32((int) number); }
    Message raw(byte[] bytes) { out.writeBytes(bytes); return this; }
    Message text(String text) { return sized(text.getBytes(UTF_8)); }
    byte[] bytes() { return out.toByteArray(); }

    Message sized(byte[] bytes) {
      if (bytes.length > 65535) throw new IllegalArgumentException("a key or name has at most 65,535 bytes");
      return u16(bytes.length).raw(bytes);
    }
  }

  /** Reads a folder as {@code sidelog certs issue client NAME} makes it. */
  public static SSLContext loadTls(Path folder) throws IOException, GeneralSecurityException {
    Certificate[] chain = certificates(folder.resolve("client.pem"));
    byte[] der = Base64.getMimeDecoder().decode(Files.readString(folder.resolve("client-key.pem")).replaceAll("-----.*-----", ""));
    var key = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm()).generatePrivate(new PKCS8EncodedKeySpec(der));
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null, null);
    for (var authority : certificates(folder.resolve("ca.pem"))) store.setCertificateEntry("ca-" + store.size(), authority);
    var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(store);
    char[] noPassword = {}; // the store is in memory only
    store.setKeyEntry("client", key, noPassword, chain);
    var keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    keys.init(store, noPassword);
    var context = SSLContext.getInstance("TLS");
    context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
    return context;
  }

  private static Certificate[] certificates(Path file) throws IOException, GeneralSecurityException {
    try (var in = new FileInputStream(file.toFile())) {
      var found = CertificateFactory.getInstance("X.509").generateCertificates(in);
      ensure(!found.isEmpty(), "there is no certificate in " + file);
      return found.toArray(Certificate[]::new);
    }
  }

  private static void produceLines(Producer producer) throws IOException {
    var line = new ByteArrayOutputStream();
    byte[] chunk = new byte[1 << 16];
    for (int size; (size = System.in.read(chunk)) >= 0; ) {
      var records = new ArrayList<LogRecord>(); // the lines that have come by now
      for (int i = 0; i < size; i++) {
        if (chunk[i] == '\n') {
          records.add(new LogRecord(line.toByteArray()));
          line.reset();
        } else {
          line.write(chunk[i]);
        }
      }
      producer.append(records);
    }
    if (line.size() > 0) producer.append(List.of(new LogRecord(line.toByteArray())));
  }

  private static void printLines(Sidelog client, String log, String from) throws IOException {
    ensure(from == null || from.matches("\\d{1,16}"), "FROM must be an offset, such as 42");
    try (var out = new BufferedOutputStream(new FileOutputStream(FileDescriptor.out))) {
      client.consume(log, from == null ? EARLIEST : Long.parseLong(from), record -> printLine(out, record));
    }
  }

  private static void printFromPosition(Position position) throws IOException {
    long[] end = {position.offset()};
    try (var out = new BufferedOutputStream(new FileOutputStream(FileDescriptor.out))) {
      position.consume(record -> {
        printLine(out, record);
        end[0] = record.offset + 1;
      });
    }
    if (end[0] != position.offset()) position.store(end[0]);
  }

  private static void printLine(OutputStream out, LogRecord record) throws IOException {
    if (record.value != null) out.write(record.value);
    out.write('\n');
  }

  public static void main(String[] args) {
    if (args.length < 2 || !Set.of("produce", "consume").contains(args[0])) {
      System.err.println("usage: java Sidelog.java produce LOG | consume LOG [FROM | --position NAME]");
      System.exit(1);
    }
    String to = System.getenv().getOrDefault("SIDELOG_TO", ""), folder = System.getenv().getOrDefault("SIDELOG_TLS_DIR", "");
    try (var client = new Sidelog(to.isEmpty() ? "127.0.0.1:8400" : to, folder.isEmpty() ? null : loadTls(Path.of(folder)))) {
      if (args[0].equals("produce")) produceLines(client.producer(args[1], "java-" + UUID.randomUUID()));
      else if (args.length == 4 && args[2].equals("--position"))
        printFromPosition(client.position(args[1], args[3]));
      else printLines(client, args[1], args.length > 2 ? args[2] : null);
    } catch (IOException | GeneralSecurityException | IllegalArgumentException error) {
      System.err.println("sidelog: " + error.getMessage());
      System.exit(1);
    }
  }
}
