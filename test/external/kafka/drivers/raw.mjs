// A driver that sends single requests, and never retries. It sends the invalid requests, and it prepares and inspects
// the server for all scenarios. It encodes with kafkajs's primitives, so it shares no code with the server.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { gzipSync } from 'node:zlib';
import { loadKafkajs } from '../programs.mjs';

const Encoder = loadKafkajs('src/protocol/encoder');
const Decoder = loadKafkajs('src/protocol/decoder');
const crc32c = loadKafkajs('src/protocol/recordBatch/crc32C');

const GZIP = 1;
const MEMBER_ID_REQUIRED = 79;
/** The key and the version of each request. */
const Api = {
  PRODUCE: [0, 7],
  FETCH: [1, 4],
  LIST_OFFSETS: [2, 1],
  FLEXIBLE_METADATA: [3, 9],
  OFFSET_COMMIT: [8, 2],
  OFFSET_FETCH: [9, 1],
  FIND_COORDINATOR: [10, 0],
  JOIN_GROUP: [11, 5],
  HEARTBEAT: [12, 0],
  STATIC_HEARTBEAT: [12, 3],
  SYNC_GROUP: [14, 0],
  DESCRIBE_GROUPS: [15, 0],
  SASL_HANDSHAKE: [17, 1],
  CREATE_TOPICS: [19, 2],
  ALTER_CONFIGS: [33, 0],
  DELETE_TOPICS: [20, 1],
  SASL_AUTHENTICATE: [36, 0],
};

/** The function `send` of the result resolves with a decoder of the response's body. */
async function open({ address, ca, user, password }) {
  const [host, port] = address.split(':');
  const socket = ca ? connectTls({ host, port, ca: readFileSync(ca) }) : connect({ host, port });
  const chunks = socket[Symbol.asyncIterator]();
  const send = async ([key, version], fields) => {
    const header = new Encoder().writeInt16(key).writeInt16(version).writeInt32(1).writeString('raw');
    socket.write(new Encoder().writeBytes(header.writeEncoder(fields).buffer).buffer);
    let response = Buffer.alloc(0);
    while (response.length < 4 || response.length < 4 + response.readInt32BE(0)) {
      const { value, done } = await chunks.next();
      if (done) throw new Error('the server closed the connection');
      response = Buffer.concat([response, value]);
    }
    return new Decoder(response.subarray(8));
  };
  if (ca) {
    await send(Api.SASL_HANDSHAKE, new Encoder().writeString('PLAIN'));
    await send(Api.SASL_AUTHENTICATE, new Encoder().writeBytes(`\0${user}\0${password}`));
  }
  return { send, close: () => socket.destroy() };
}

/** Sends one request on `request.connection`, or else on a new connection. */
async function exchange(request, api, body) {
  if (request.connection) return request.connection.send(api, body);
  const { send, close } = await open(request);
  return send(api, body).finally(close);
}

function encodeRecord(key, value, offsetDelta, timeDelta) {
  const record = new Encoder().writeInt8(0).writeVarLong(timeDelta).writeVarInt(offsetDelta);
  record.writeVarIntBytes(key).writeVarIntBytes(value).writeVarInt(0);
  return new Encoder().writeVarIntBytes(record.buffer).buffer;
}

/** Encodes a valid batch of `values`, except for the fields that are given. */
function encodeBatch({ values = ['a'], ...given }) {
  const {
    magic = 2,
    attributes = 0,
    count = values.length,
    lastOffsetDelta = count - 1,
    baseOffset = 0,
  } = given;
  const {
    producerId = -1,
    epoch = -1,
    sequence = -1,
    times = values.map(() => Date.now()),
    crcError = 0,
    offsetStep = 1,
  } = given;
  const records = Buffer.concat(
    values.map((value, i) => encodeRecord(given.key ?? null, value, i * offsetStep, times[i] - times[0])),
  );
  const checked = new Encoder().writeInt16(attributes).writeInt32(lastOffsetDelta);
  checked.writeInt64(times[0] ?? -1).writeInt64(Math.max(-1, ...times));
  checked.writeInt64(producerId).writeInt16(epoch).writeInt32(sequence).writeInt32(count);
  checked.writeBuffer(attributes === GZIP && !given.isUncompressed ? gzipSync(records) : records);
  const rest = new Encoder()
    .writeInt32(-1)
    .writeInt8(magic)
    .writeUInt32((crc32c(checked.buffer) ^ crcError) >>> 0);
  return new Encoder().writeInt64(baseOffset).writeBytes(rest.writeEncoder(checked).buffer).buffer;
}

function onePartition(body, { topic, partition = 0 }) {
  return body.writeInt32(1).writeString(topic).writeInt32(1).writeInt32(partition);
}

function memberOf({ group, generation = -1, memberId = '' }) {
  return new Encoder().writeString(group).writeInt32(generation).writeString(memberId);
}

/** Moves to the error code of the only partition of a response. */
function skipToPartition(response) {
  response.readInt32();
  response.readString();
  response.forward(8);
  return response;
}

async function joinGroup(request) {
  const { group, topic, sessionMs = 30_000, protocolType = 'consumer', memberId = '' } = request;
  const subscription = new Encoder().writeInt16(0).writeArray([topic]).writeBytes(null);
  const body = new Encoder()
    .writeString(group)
    .writeInt32(sessionMs)
    .writeInt32(30_000)
    .writeString(memberId)
    .writeString(request.instanceId ?? null);
  body.writeString(protocolType).writeInt32(1).writeString('range').writeBytes(subscription.buffer);
  const response = await exchange(request, Api.JOIN_GROUP, body);
  response.forward(4);
  const [error, generation] = [response.readInt16(), response.readInt32()];
  const [, , givenId] = Array.from({ length: 3 }, () => response.readString());
  return { error, generation, memberId: givenId };
}

async function joinWithId(request) {
  const first = await joinGroup(request);
  const { error, ...member } =
    first.error === MEMBER_ID_REQUIRED ? await joinGroup({ ...request, memberId: first.memberId }) : first;
  assert.equal(error, 0);
  return member;
}

async function syncGroup(request) {
  const assignments = (request.owners ?? []).map((memberId, partition) => {
    const assignment = onePartition(new Encoder().writeInt16(0), { ...request, partition }).writeBytes(null);
    return new Encoder().writeString(memberId).writeBytes(assignment.buffer);
  });
  const response = await exchange(request, Api.SYNC_GROUP, memberOf(request).writeArray(assignments));
  assert.equal(response.readInt16(), 0);
}

export class RawDriver {
  call(request) {
    return this[request.op](request);
  }

  kill() {}

  /** Returns a value for the field `connection` of other requests. */
  connect(request) {
    return open(request);
  }

  /** Returns the number of brokers. The client does not ask for the versions first. */
  async brokerCount(request) {
    // The header's tagged fields, no topics, three flags, and the body's tagged fields.
    const body = new Encoder().writeBuffer(Buffer.of(0, 1, 0, 0, 0, 0));
    const response = await exchange(request, Api.FLEXIBLE_METADATA, body);
    response.forward(5);
    return response.readUVarInt() - 1;
  }

  async deleteTopic(request) {
    await exchange(request, Api.DELETE_TOPICS, new Encoder().writeArray([request.topic]).writeInt32(30_000));
  }

  /** Joins as the only member. Returns the fields with which that member commits. */
  async becomeMember(request) {
    const member = await joinWithId(request);
    await syncGroup({ ...request, ...member });
    return member;
  }

  /** Resolves with the fields of the member when the rebalance has ended. */
  joinWithId(request) {
    return joinWithId(request);
  }

  /** `owners` has a member id for each partition of the topic. */
  sync(request) {
    return syncGroup(request);
  }

  /** Returns the error code, or `offset N`. `cut` removes bytes from the end of the batch. */
  async produceBatch(request) {
    const { acks = -1, copies = 1, cut = 0 } = request;
    const batches = Buffer.concat(Array(copies).fill(encodeBatch(request)));
    const body = onePartition(new Encoder().writeString(null).writeInt16(acks).writeInt32(30_000), request);
    body.writeBytes(batches.subarray(0, batches.length - cut));
    const response = skipToPartition(await exchange(request, Api.PRODUCE, body));
    return response.readInt16() || `offset ${response.readInt64()}`;
  }

  /** Sends the values and the times of the records as one batch. */
  async produce({ records, ...request }) {
    const [values, times] = [records.map(({ value }) => value), records.map(({ time }) => time)];
    assert.match(`${await this.produceBatch({ ...request, values, times })}`, /^offset/);
  }

  async createTopic(request) {
    assert.equal(await this.tryToCreateTopic(request), 0);
  }

  /** Returns the error code. */
  async tryToCreateTopic(request) {
    const body = new Encoder()
      .writeInt32(1)
      .writeString(request.topic)
      .writeInt32(request.partitions)
      .writeInt16(request.replicas ?? 1)
      .writeInt32(0);
    const response = await exchange(
      request,
      Api.CREATE_TOPICS,
      body.writeArray(encodeConfigs(request)).writeInt32(30_000).writeInt8(0),
    );
    response.forward(8);
    response.readString();
    return response.readInt16();
  }

  async replaceConfigs(request) {
    const TOPIC_RESOURCE = 2;
    const body = new Encoder().writeInt32(1).writeInt8(TOPIC_RESOURCE).writeString(request.topic);
    const response = await exchange(
      request,
      Api.ALTER_CONFIGS,
      body.writeArray(encodeConfigs(request)).writeInt8(0),
    );
    response.forward(8);
    const error = response.readInt16();
    if (error !== 0) throw new Error(`AlterConfigs got error ${error}`);
  }

  /** Returns the end of the log, or null after an error. */
  end(request) {
    return this.offset({ ...request, time: -1 });
  }

  async offset(request) {
    const body = onePartition(new Encoder().writeInt32(-1), request).writeInt64(request.time);
    const response = skipToPartition(await exchange(request, Api.LIST_OFFSETS, body));
    if (response.readInt16() !== 0) return null;
    response.forward(8);
    return Number(response.readInt64());
  }

  /** Returns -1 if the group has no position, and after an error. */
  async position(request) {
    return (await this.committed(request)).offset;
  }

  async committed(request) {
    const response = await exchange(
      request,
      Api.OFFSET_FETCH,
      onePartition(new Encoder().writeString(request.group), request),
    );
    return { offset: Number(skipToPartition(response).readInt64()), metadata: response.readString() };
  }

  async describeGroup(request) {
    const response = await exchange(request, Api.DESCRIBE_GROUPS, new Encoder().writeArray([request.group]));
    response.forward(6);
    const [, state] = Array.from({ length: 4 }, () => response.readString());
    const members = response.readArray(() => {
      const [memberId, clientId] = Array.from({ length: 3 }, () => response.readString());
      response.readBytes();
      return { memberId, clientId, assignment: response.readBytes() };
    });
    return { state, members };
  }

  /** Returns null after an error. */
  async coordinatorAddress(request) {
    const response = await exchange(request, Api.FIND_COORDINATOR, new Encoder().writeString(request.group));
    if (response.readInt16() !== 0) return null;
    response.forward(4);
    return `${response.readString()}:${response.readInt32()}`;
  }

  // The remaining operations return the error code.

  async fetchAt(request) {
    const limits = new Encoder().writeInt32(-1).writeInt32(0).writeInt32(0).writeInt32(1000).writeInt8(0);
    const body = onePartition(limits, request).writeInt64(request.offset).writeInt32(1000);
    const response = await exchange(request, Api.FETCH, body);
    response.forward(4);
    return skipToPartition(response).readInt16();
  }

  async findCoordinator(request) {
    return (
      await exchange(request, Api.FIND_COORDINATOR, new Encoder().writeString(request.group))
    ).readInt16();
  }

  async commitAt(request) {
    const body = onePartition(memberOf(request).writeInt64(-1), request)
      .writeInt64(request.offset)
      .writeString(request.metadata ?? '');
    return skipToPartition(await exchange(request, Api.OFFSET_COMMIT, body)).readInt16();
  }

  async heartbeat(request) {
    return (await exchange(request, Api.HEARTBEAT, memberOf(request))).readInt16();
  }

  async staticHeartbeat(request) {
    const response = await exchange(
      request,
      Api.STATIC_HEARTBEAT,
      memberOf(request).writeString(request.instanceId),
    );
    response.forward(4);
    return response.readInt16();
  }

  async join(request) {
    return (await joinGroup(request)).error;
  }
}

function encodeConfigs({ configs }) {
  return Object.entries(configs).map(([name, value]) => new Encoder().writeString(name).writeString(value));
}
