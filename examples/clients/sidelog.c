// A sidelog client in one file: it appends each record once, whatever breaks, and reads them back.
//
//   cc -std=c23 -O2 -o sidelog sidelog.c
//   printf 'hello\nworld\n' | ./sidelog produce default
//   ./sidelog consume default [FROM | --position NAME]
//
// SIDELOG_TO names the server, by default 127.0.0.1:8400; of a cluster several, as A,B,C. The C library has no TLS, so this
// speaks plaintext: it is for a sidecar on loopback. What the bytes mean is told in docs/writing-a-client.md.
//
// A function that returns false has left the reason in its client's `error`. Without memory the program is aborted.
#define _DEFAULT_SOURCE
#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum { HELLO = 0x01, GOAWAY = 0x04, PRODUCE = 0x20, INIT_PRODUCER = 0x21, FETCH = 0x30 };
enum { PUT_POSITION = 0x35, GET_POSITION = 0x36 };
enum { RETRIABLE = 1, FATAL = 4 };           // bits of an error's class
enum { KEY = 1, HEADERS = 2, NO_VALUE = 4 }; // the flags of a record
enum { LINEARIZABLE = 1 };                   // answer with all that was acknowledged before, whichever node it is
enum { POSITION_NOT_FOUND = 209, SEQ_GAP = 303, POSITION_MISMATCH = 307 };
enum { RESPONSE = 1, TLV_LOG_UID = 2, TLV_PREV_TERM = 3, TLV_CRITICAL = 0x8000 };
enum { BATCH_MAGIC = 0x534c4231, BATCH_HEAD = 72, ID_SIZE = 16, MAX_FRAME = 64 << 20 };
enum { TIMEOUT_S = 5, PATIENCE_S = 60 };

#define SIDELOG_EARLIEST UINT64_MAX

// Bytes that somebody else owns. With `data` NULL there are none, which is not the same as empty.
struct bytes {
  const uint8_t *data;
  size_t size;
};

// Bytes that grow. Begins as {0}, ends with free(data).
struct buffer {
  uint8_t *data;
  size_t size, room;
};

struct sidelog_record {
  struct bytes key, value;
  uint64_t time;   // milliseconds since 1970, 0 = unknown
  uint64_t offset; // its number in the log, which gives it
};

// The record's bytes hold until this returns. It must not use the client that calls it.
typedef void sidelog_handler(const struct sidelog_record *record, void *context);

// A connection to the first server that answers, and to the next one when it does not any more.
struct sidelog {
  const char *addresses, *address; // all, and the present one among them
  int fd;
  bool was_connected;
  uint8_t cluster[ID_SIZE]; // any, until a server has said which
  uint32_t last_id, max_batch;
  struct buffer input;
  struct sidelog_error {
    unsigned code, class, retry_after_ms; // 0 unless the server has refused
    char message[512];
  } error;
};

// Appends to a log. Its batches have numbers, so that one which is sent again is stored once.
struct sidelog_producer {
  struct sidelog *client;
  const char *log;
  uint8_t log_uid[ID_SIZE];
  uint64_t id, seq;
  uint16_t epoch, count;
  struct buffer body; // `count` records that are not sent yet
};

// The records from `start` to before `end` have this term. A log without fsync can lose its newest records in a crash.
// New records then get their offsets, but have a higher term.
struct term_range {
  uint64_t start, end, term;
};

// A reader's next offset, stored in the log under a name.
struct sidelog_position {
  struct sidelog *client;
  const char *log, *name;
  uint8_t log_uid[ID_SIZE];
  uint64_t offset; // SIDELOG_EARLIEST until one is stored
  struct term_range read;
};

// ---- Fields

// Makes the buffer longer, and returns its new part.
static uint8_t *grow(struct buffer *buffer, size_t size) {
  buffer->size += size;
  if (buffer->size >= buffer->room) {
    buffer->room = 2 * buffer->size + 64;
    buffer->data = realloc(buffer->data, buffer->room);
    if (!buffer->data) abort();
  }
  return buffer->data + buffer->size - size;
}

static void set_number(uint8_t *at, size_t size, uint64_t number) {
  for (; size > 0; number >>= 8) at[--size] = (uint8_t)number;
}

static void put_number(struct buffer *to, size_t size, uint64_t number) {
  set_number(grow(to, size), size, number);
}

static void put(struct buffer *to, const void *data, size_t size) {
  if (size > 0) memcpy(grow(to, size), data, size);
}

static void put_sized(struct buffer *to, const void *data, size_t size) {
  put_number(to, 2, size);
  put(to, data, size);
}

static void put_text(struct buffer *to, const char *text) {
  put_sized(to, text, strlen(text));
}

// The optional fields of a request. With a log_uid it is refused if the name means another log by then.
static void put_ext(struct buffer *to, const uint8_t *log_uid) {
  put_number(to, 2, log_uid ? 4 + ID_SIZE : 0);
  if (!log_uid) return;
  put_number(to, 2, TLV_CRITICAL | TLV_LOG_UID);
  put_sized(to, log_uid, ID_SIZE);
}

// Beyond the end `from->data` becomes NULL and numbers are 0, so one check after the last field is enough.
static struct bytes take(struct bytes *from, size_t size) {
  if (!from->data || size > from->size) return *from = (struct bytes){0};
  from->data += size;
  from->size -= size;
  return (struct bytes){from->data - size, size};
}

static uint64_t take_number(struct bytes *from, size_t size) {
  struct bytes field = take(from, size);
  uint64_t number = 0;
  for (size_t i = 0; i < field.size; i++) number = number << 8 | field.data[i];
  return number;
}

static struct bytes take_sized(struct bytes *from) {
  return take(from, take_number(from, 2));
}

// Takes the optional fields of an answer, and keeps the log_uid if it is among them.
static void take_ext(struct bytes *from, uint8_t log_uid[ID_SIZE]) {
  for (struct bytes ext = take_sized(from); ext.size > 0;) {
    uint64_t kind = take_number(&ext, 2);
    struct bytes value = take_sized(&ext);
    if (kind == TLV_LOG_UID && value.size == ID_SIZE) memcpy(log_uid, value.data, ID_SIZE);
  }
}

// The CRC-32 of zlib and PNG, bit by bit: short, and slower than with a table.
static uint32_t checksum(const uint8_t *data, size_t size) {
  uint32_t crc = UINT32_MAX;
  for (size_t i = 0; i < size; i++) {
    crc ^= data[i];
    for (int bit = 0; bit < 8; bit++) crc = (crc >> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc;
}

// ---- The connection

// Takes HOST:PORT, or several with commas between them; the text must outlive the client. The first request connects.
struct sidelog sidelog_client(const char *addresses) {
  return (struct sidelog){.addresses = addresses, .address = addresses, .fd = -1};
}

// Ends the connection and frees its memory. The next request makes a new one.
void sidelog_close(struct sidelog *client) {
  if (client->fd >= 0) close(client->fd);
  client->fd = -1;
  free(client->input.data);
  client->input = (struct buffer){0};
}

static bool fail(struct sidelog *client, const char *why) {
  client->error = (struct sidelog_error){0};
  snprintf(client->error.message, sizeof client->error.message, "%s", why);
  return false;
}

static bool refused(struct sidelog *client, unsigned code, struct bytes *body) {
  struct sidelog_error *error = &client->error;
  error->code = code;
  error->class = take_number(body, 1);
  take(body, 1);
  error->retry_after_ms = take_number(body, 4);
  struct bytes text = take_sized(body);
  if (!text.data) return fail(client, "an answer is not whole");
  snprintf(error->message, sizeof error->message, "error %u: %.*s", code, (int)text.size, (const char *)text.data);
  return false;
}

static bool transmit(struct sidelog *client, const uint8_t *data, size_t size) {
  for (size_t done = 0; done < size;) {
    ssize_t sent = send(client->fd, data + done, size - done, MSG_NOSIGNAL);
    if (sent >= 0) done += sent;
    else if (errno != EINTR) return fail(client, strerror(errno));
  }
  return true;
}

// The bytes hold until the next call.
static bool receive(struct sidelog *client, size_t size, struct bytes *received) {
  client->input.size = 0;
  uint8_t *data = grow(&client->input, size);
  *received = (struct bytes){data, size};
  for (size_t done = 0; done < size;) {
    ssize_t got = recv(client->fd, data + done, size - done, 0);
    if (got > 0) done += got;
    else if (got == 0) return fail(client, "the server has closed the connection");
    else if (errno != EINTR) return fail(client, strerror(errno));
  }
  return true;
}

static bool exchange(struct sidelog *client, uint8_t op, struct buffer request, struct bytes *answer) {
  uint8_t frame[12] = {[4] = op};
  set_number(frame, 4, 8 + request.size);
  set_number(frame + 8, 4, ++client->last_id);
  if (!transmit(client, frame, sizeof frame) || !transmit(client, request.data, request.size)) return false;
  for (struct bytes head; receive(client, sizeof frame, &head);) {
    uint32_t length = take_number(&head, 4), kind = take_number(&head, 1), flags = take_number(&head, 1);
    uint32_t status = take_number(&head, 2), id = take_number(&head, 4);
    if (length < 8 || length > MAX_FRAME) return fail(client, "a frame has a wrong length");
    if (!receive(client, length - 8, answer)) return false;
    if (kind == GOAWAY && answer->size > 2 && (answer->data[2] & FATAL)) return refused(client, take_number(answer, 2), answer);
    // Anything else is a PING, and the next request is as good as its answer.
    if (id == client->last_id && (flags & RESPONSE)) return status == 0 || refused(client, status, answer);
  }
  return false;
}

static bool dial(struct sidelog *client) {
  char host[256], port[6];
  if (sscanf(client->address, "[%255[^]]]:%5[0-9]", host, port) != 2 && sscanf(client->address, "%255[^:,]:%5[0-9]", host, port) != 2)
    return fail(client, "an address must be HOST:PORT");
  struct addrinfo *found;
  int status = getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
  if (status != 0) return fail(client, gai_strerror(status));
  for (struct addrinfo *each = found; each && client->fd < 0; each = each->ai_next) {
    struct timeval silence = {.tv_sec = TIMEOUT_S + 10};
    int fd = client->fd = socket(each->ai_family, SOCK_STREAM, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &silence, sizeof silence) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &silence, sizeof silence) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0 || connect(fd, each->ai_addr, each->ai_addrlen) != 0) {
      fail(client, strerror(errno));
      sidelog_close(client);
    }
  }
  freeaddrinfo(found);
  return client->fd >= 0;
}

static bool greet(struct sidelog *client) {
  static const uint8_t preface[] = {0xfa, 'S', 'L', 'G', 'C', 1, 1, 0}, accepted[] = {0xfa, 'S', 'L', 'G', 'C', 1, 0, 0};
  struct bytes answer;
  if (!transmit(client, preface, sizeof preface) || !receive(client, sizeof accepted, &answer)) return false;
  if (memcmp(answer.data, accepted, sizeof accepted) != 0) return fail(client, "no sidelog, or one that refuses");
  struct buffer hello = {0};
  put_number(&hello, 2, 0); // minor
  put_number(&hello, 4, MAX_FRAME);
  put_number(&hello, 4, UINT32_MAX); // never idle
  put_number(&hello, 8, 0);          // features
  put(&hello, client->cluster, ID_SIZE);
  put_text(&hello, "c/1");
  put_ext(&hello, NULL);
  bool is_answered = exchange(client, HELLO, hello, &answer);
  free(hello.data);
  if (!is_answered) return false;
  take(&answer, 18); // minor, max_frame, idle_ms, features
  struct bytes cluster = take(&answer, ID_SIZE);
  take_sized(&answer); // node
  client->max_batch = take_number(&answer, 4);
  if (!answer.data) return fail(client, "an answer is not whole");
  memcpy(client->cluster, cluster.data, ID_SIZE);
  client->was_connected = true;
  return true;
}

static uint64_t random_number(void) {
  uint64_t number;
  if (getentropy(&number, sizeof number) != 0) abort();
  return number;
}

static time_t now_s(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec;
}

// Asks until there is an answer, so the request must be safe to repeat. Frees the request.
static bool ask(struct sidelog *client, uint8_t op, struct buffer request, struct bytes *answer) {
  const struct sidelog_error *error = &client->error;
  time_t deadline = now_s() + PATIENCE_S;
  bool is_answered;
  for (unsigned pause_ms = 25;;) {
    is_answered = (client->fd >= 0 || (dial(client) && greet(client))) && exchange(client, op, request, answer);
    if (is_answered) break;
    sidelog_close(client);
    const char *next = strchr(client->address, ',');
    client->address = next ? next + 1 : client->addresses;
    // A gap before the only batch under way says that acknowledged records are gone: that does not pass.
    bool passes = error->code ? (error->class & RETRIABLE) && error->code != SEQ_GAP : next || client->was_connected;
    if (!passes || now_s() > deadline) break;
    if (next && error->retry_after_ms == 0) continue; // the next one may be well
    unsigned ms = error->retry_after_ms ? error->retry_after_ms : random_number() % pause_ms;
    nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000}, NULL);
    if (pause_ms < 1000) pause_ms *= 2;
  }
  free(request.data);
  return is_answered;
}

// ---- Writing

// Shuts out whoever has used this name for this log before. `client` and `log` must outlive the producer.
bool sidelog_producer_init(struct sidelog_producer *producer, struct sidelog *client, const char *log, const char *name) {
  *producer = (struct sidelog_producer){.client = client, .log = log};
  struct buffer request = {0};
  put_text(&request, log);
  put_text(&request, name);
  put_ext(&request, NULL);
  struct bytes answer;
  if (!ask(client, INIT_PRODUCER, request, &answer)) return false;
  producer->id = take_number(&answer, 8);
  producer->epoch = take_number(&answer, 2);
  producer->seq = take_number(&answer, 8);
  take(&answer, 2); // window
  take_ext(&answer, producer->log_uid);
  return answer.data || fail(client, "an answer is not whole");
}

// Gives up what was not flushed.
void sidelog_producer_free(struct sidelog_producer *producer) {
  free(producer->body.data);
}

static void put_batch(struct buffer *to, const struct sidelog_producer *producer) {
  size_t start = to->size;
  put_number(to, 4, BATCH_MAGIC);
  memset(grow(to, 40), 0, 40); // the two checksums, and between them what the server fills in
  put_number(to, 4, producer->body.size);
  put_number(to, 4, producer->count);
  put_number(to, 2, 0); // not compressed
  put_number(to, 2, producer->epoch);
  put_number(to, 8, producer->id);
  put_number(to, 8, producer->seq);
  put(to, producer->body.data, producer->body.size);
  uint8_t *batch = to->data + start;
  set_number(batch + 40, 4, checksum(batch + 44, to->size - start - 44));
  set_number(batch + 4, 4, checksum(batch + 8, BATCH_HEAD - 8));
}

// After true, all that was appended is on disk. After false the last batch may be, and the producer is of no more use.
bool sidelog_flush(struct sidelog_producer *producer) {
  if (producer->count == 0) return true;
  struct buffer request = {0};
  put_text(&request, producer->log);
  put_number(&request, 2, 0);
  put_number(&request, 4, TIMEOUT_S * 1000);
  put_number(&request, 8, UINT64_MAX); // at any offset
  put_number(&request, 8, 0);          // no fence
  put_ext(&request, producer->log_uid);
  put_batch(&request, producer);
  struct bytes answer;
  if (!ask(producer->client, PRODUCE, request, &answer)) return false;
  producer->seq++;
  producer->body.size = producer->count = 0;
  return true;
}

// Copies the record into the next batch; a full one is sent first. The record is not stored before sidelog_flush.
bool sidelog_append(struct sidelog_producer *producer, const struct sidelog_record *record) {
  struct bytes key = record->key, value = record->value;
  struct buffer *body = &producer->body;
  if (key.size > UINT16_MAX) return fail(producer->client, "a key has at most 65,535 bytes");
  size_t length = 9 + (key.data ? 2 + key.size : 0) + value.size;
  bool is_full = BATCH_HEAD + body->size + 4 + length > producer->client->max_batch || producer->count == UINT16_MAX;
  if (is_full && !sidelog_flush(producer)) return false;
  put_number(body, 4, length);
  put_number(body, 1, (key.data ? KEY : 0) | (value.data ? 0 : NO_VALUE));
  put_number(body, 8, record->time);
  if (key.data) put_sized(body, key.data, key.size);
  put(body, value.data, value.size);
  producer->count++;
  return true;
}

// ---- Reading

// Takes the next record, without its headers and its offset. False at the end, and for a damaged one.
static bool take_record(struct bytes *body, struct sidelog_record *record) {
  struct bytes fields = take(body, take_number(body, 4)), none = {0};
  unsigned flags = take_number(&fields, 1);
  record->time = take_number(&fields, 8);
  record->key = flags & KEY ? take_sized(&fields) : none;
  unsigned headers = flags & HEADERS ? take_number(&fields, 2) : 0;
  for (unsigned i = 0; i < 2 * headers; i++) take_sized(&fields); // names and values
  record->value = flags & NO_VALUE ? none : take(&fields, fields.size);
  return fields.data && fields.size == 0 && flags < 8 && record->time >> 53 == 0;
}

// Takes the next batch and checks all of it. Gives its records and the offset of the first.
static bool take_batch(struct sidelog *client, struct bytes *from, struct bytes *body, uint64_t *first) {
  const uint8_t *batch = from->data;
  uint32_t magic = take_number(from, 4), head_crc = take_number(from, 4);
  take(from, 16); // index, term
  *first = take_number(from, 8);
  take(from, 8); // append_time
  uint32_t body_crc = take_number(from, 4), size = take_number(from, 4), count = take_number(from, 4), packing = take_number(from, 2);
  take(from, 18); // epoch, producer_id, seq
  struct bytes rest = *body = take(from, size);
  if (!rest.data || magic != BATCH_MAGIC || head_crc != checksum(batch + 8, BATCH_HEAD - 8) ||
      body_crc != checksum(batch + 44, BATCH_HEAD + size - 44))
    return fail(client, "a batch is damaged");
  if (packing != 0) return fail(client, "a batch is compressed, and this client cannot unpack it");
  struct sidelog_record record;
  for (uint32_t i = 0; i < count; i++)
    if (!take_record(&rest, &record)) return fail(client, "a record is damaged");
  return (count > 0 && rest.size == 0) || fail(client, "a batch has another number of records than it says");
}

// The optional fields of a request at `offset`, which the server refuses after a rollback.
static void put_ext_at(struct buffer *to, const uint8_t *log_uid, struct term_range read, uint64_t offset) {
  if (offset <= read.start || offset > read.end) {
    put_ext(to, log_uid);
    return;
  }
  put_number(to, 2, 4 + ID_SIZE + 4 + 8);
  put_number(to, 2, TLV_CRITICAL | TLV_LOG_UID);
  put_sized(to, log_uid, ID_SIZE);
  put_number(to, 2, TLV_PREV_TERM);
  put_number(to, 2, 8);
  put_number(to, 8, read.term);
}

// Adds a batch that take_batch has checked.
static void add_batch(struct term_range *read, struct bytes batch) {
  take(&batch, 16); // magic, header_crc, index
  uint64_t term = take_number(&batch, 8), start = take_number(&batch, 8);
  take(&batch, 16); // append_time, body_crc, body_len
  if (term != read->term || start < read->start) read->start = start;
  read->end = start + take_number(&batch, 4);
  read->term = term;
}

enum start { AT_OFFSET, AT_EARLIEST, AT_END };

static struct buffer fetch_request(const char *log, enum start at, uint64_t offset, const uint8_t *log_uid,
                                   struct term_range read) {
  struct buffer request = {0};
  put_text(&request, log);
  put_number(&request, 1, at);
  put_number(&request, 1, LINEARIZABLE);
  put_number(&request, 8, at == AT_OFFSET ? offset : 0);
  put_text(&request, "");           // position
  put_number(&request, 4, 1);       // min_bytes
  put_number(&request, 4, 1 << 20); // max_bytes
  put_number(&request, 4, 0);       // without waiting for more
  put_ext_at(&request, log_uid, read, offset);
  return request;
}

// `same` is the log_uid that the log must have, or NULL.
static bool consume_same(struct sidelog *client, const char *log, const uint8_t *same, uint64_t from,
                         struct term_range *read, sidelog_handler *each, void *context) {
  uint8_t log_uid[ID_SIZE] = {0};
  if (same) memcpy(log_uid, same, ID_SIZE);
  for (;; same = log_uid) {
    struct buffer request = fetch_request(log, from == SIDELOG_EARLIEST ? AT_EARLIEST : AT_OFFSET, from, same, *read);
    struct bytes answer, body;
    if (!ask(client, FETCH, request, &answer)) return false;
    from = take_number(&answer, 8);
    take(&answer, 16); // log_start, committed_end
    take_ext(&answer, log_uid);
    if (answer.size == 0) return answer.data || fail(client, "an answer is not whole");
    while (answer.size > 0) {
      struct sidelog_record record;
      struct bytes batch = answer;
      if (!take_batch(client, &answer, &body, &record.offset)) return false;
      add_batch(read, batch);
      for (; take_record(&body, &record); record.offset++)
        if (record.offset >= from) each(&record, context);
      from = record.offset;
    }
  }
}

// Calls `each` for the records from an offset on, or from SIDELOG_EARLIEST, up to the end.
bool sidelog_consume(struct sidelog *client, const char *log, uint64_t from, sidelog_handler *each,
                     void *context) {
  return consume_same(client, log, NULL, from, &(struct term_range){0}, each, context);
}

// ---- Positions

static bool read_position(const struct sidelog_position *position, uint64_t *offset) {
  struct sidelog *client = position->client;
  struct buffer request = {0};
  put_text(&request, position->log);
  put_text(&request, position->name);
  put_ext(&request, position->log_uid);
  struct bytes answer;
  *offset = SIDELOG_EARLIEST;
  if (!ask(client, GET_POSITION, request, &answer)) return client->error.code == POSITION_NOT_FOUND;
  *offset = take_number(&answer, 8);
  return answer.data || fail(client, "an answer is not whole");
}

// Reads the position of this name. `client`, `log` and `name` must outlive the position.
bool sidelog_position_open(struct sidelog_position *position, struct sidelog *client, const char *log,
                           const char *name) {
  *position = (struct sidelog_position){.client = client, .log = log, .name = name};
  // An empty read at the end tells which log this is. An offset means nothing in another one.
  struct bytes answer;
  if (!ask(client, FETCH, fetch_request(log, AT_END, 0, NULL, position->read), &answer)) return false;
  take(&answer, 24); // start_offset, log_start, committed_end
  take_ext(&answer, position->log_uid);
  if (!answer.data) return fail(client, "an answer is not whole");
  return read_position(position, &position->offset);
}

// Calls `each` for the records from the position up to the end. It stores nothing.
bool sidelog_position_consume(const struct sidelog_position *position, sidelog_handler *each, void *context) {
  // The parameter is const for existing callers. sidelog_position_open has written the object, so it is mutable.
  struct term_range *read = (struct term_range *)&position->read;
  return consume_same(position->client, position->log, position->log_uid, position->offset, read, each, context);
}

// Call it after the work is done, with the last record's offset + 1.
// It is refused with POSITION_MISMATCH if another reader has moved the position.
bool sidelog_position_store(struct sidelog_position *position, uint64_t offset) {
  struct sidelog *client = position->client;
  struct buffer request = {0};
  put_text(&request, position->log);
  put_text(&request, position->name);
  put_number(&request, 8, offset);
  put_number(&request, 8, position->offset == SIDELOG_EARLIEST ? 0 : position->offset); // expected
  put_ext_at(&request, position->log_uid, position->read, offset);
  struct bytes answer;
  if (!ask(client, PUT_POSITION, request, &answer)) {
    struct sidelog_error refusal = client->error;
    uint64_t present;
    if (refusal.code != POSITION_MISMATCH || !read_position(position, &present)) return false;
    client->error = refusal;
    // After a lost answer, the repeated request finds its own change.
    if (present != offset) return false;
  }
  position->offset = offset;
  return true;
}

// ---- How it is used

static bool append_line(struct sidelog_producer *producer, struct buffer *line) {
  struct sidelog_record record = {.value = {line->data ? line->data : (const uint8_t *)"", line->size}};
  line->size = 0;
  return sidelog_append(producer, &record);
}

static bool produce_lines(struct sidelog *client, const char *log) {
  char name[32], chunk[1 << 16];
  snprintf(name, sizeof name, "c-%016" PRIx64, random_number());
  struct sidelog_producer producer;
  struct buffer line = {0};
  bool ok = sidelog_producer_init(&producer, client, log, name);
  for (ssize_t size; ok && (size = read(STDIN_FILENO, chunk, sizeof chunk)) != 0;) {
    if (size < 0) ok = fail(client, strerror(errno));
    for (ssize_t i = 0; ok && i < size; i++) {
      if (chunk[i] == '\n') ok = append_line(&producer, &line);
      else put(&line, chunk + i, 1);
    }
    ok = ok && sidelog_flush(&producer); // the lines that have come by now
  }
  if (ok && line.size > 0) ok = append_line(&producer, &line) && sidelog_flush(&producer);
  free(line.data);
  sidelog_producer_free(&producer);
  return ok;
}

static void print_line(const struct sidelog_record *record, void *file) {
  if (record->value.data) fwrite(record->value.data, 1, record->value.size, file);
  fputc('\n', file);
}

static bool print_lines(struct sidelog *client, const char *log, const char *from) {
  if (from && (strlen(from) > 16 || from[strspn(from, "0123456789")])) return fail(client, "FROM must be an offset, such as 42");
  if (!sidelog_consume(client, log, from ? strtoull(from, NULL, 10) : SIDELOG_EARLIEST, print_line, stdout)) return false;
  return (fflush(stdout) == 0 && !ferror(stdout)) || fail(client, "stdout did not take all records");
}

static void print_and_note(const struct sidelog_record *record, void *end) {
  print_line(record, stdout);
  *(uint64_t *)end = record->offset + 1;
}

static bool print_from_position(struct sidelog *client, const char *log, const char *name) {
  struct sidelog_position position;
  if (!sidelog_position_open(&position, client, log, name)) return false;
  uint64_t end = position.offset;
  if (!sidelog_position_consume(&position, print_and_note, &end)) return false;
  if (fflush(stdout) != 0 || ferror(stdout)) return fail(client, "stdout did not take all records");
  return end == position.offset || sidelog_position_store(&position, end);
}

int main(int argc, char **argv) {
  if (argc < 3 || (strcmp(argv[1], "produce") != 0 && strcmp(argv[1], "consume") != 0)) {
    fputs("usage: sidelog produce LOG | consume LOG [FROM | --position NAME]\n", stderr);
    return EXIT_FAILURE;
  }
  const char *to = getenv("SIDELOG_TO"), *tls = getenv("SIDELOG_TLS_DIR");
  struct sidelog client = sidelog_client(to && *to ? to : "127.0.0.1:8400");
  bool ok;
  if (tls && *tls) ok = fail(&client, "this client has no TLS: unset SIDELOG_TLS_DIR, and use a sidecar on loopback");
  else if (strcmp(argv[1], "produce") == 0) ok = produce_lines(&client, argv[2]);
  else if (argc == 5 && strcmp(argv[3], "--position") == 0)
    ok = print_from_position(&client, argv[2], argv[4]);
  else ok = print_lines(&client, argv[2], argv[3]);
  if (!ok) fprintf(stderr, "sidelog: %s\n", client.error.message);
  sidelog_close(&client);
  return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}
