// For each batch, a line of hexadecimal digits: its records, and the batch that they make.
#define main example_main
#include "../../../examples/clients/sidelog.c"
#undef main

static void show(struct bytes value, char end) {
  if (!value.data) putchar('-');
  for (size_t i = 0; i < value.size; i++) printf("%02x", value.data[i]);
  putchar(end);
}

static void judge(struct bytes batch) {
  struct sidelog client = {.max_batch = MAX_FRAME};
  struct sidelog_producer producer = {.client = &client};
  struct sidelog_record record;
  struct bytes body;
  if (!take_batch(&client, &batch, &body, &record.offset) || batch.size > 0) {
    puts("bad");
    return;
  }
  for (; take_record(&body, &record); record.offset++) {
    printf("%" PRIu64 ":%" PRIu64 ":", record.offset, record.time);
    show(record.key, ':');
    show(record.value, ' ');
    sidelog_append(&producer, &record);
  }
  struct buffer written = {0};
  put_batch(&written, &producer);
  printf("| ");
  show((struct bytes){written.data, written.size}, '\n');
  free(written.data);
  sidelog_producer_free(&producer);
}

int main(void) {
  for (char line[1 << 16]; fgets(line, sizeof line, stdin);) {
    size_t size = strlen(line) / 2;
    uint8_t *batch = malloc(size);
    for (size_t i = 0; i < size; i++) sscanf(line + 2 * i, "%2hhx", batch + i);
    judge((struct bytes){batch, size});
    free(batch);
  }
}
