// How a writer appends through each protocol. Only the library's producer retries.
import { connect } from '../../src/client/client.ts';
import { Queue, Sqs } from '../http/sqs/support.ts';
import { KafkaClient } from '../kafka/support/client.ts';

export interface Connection {
  /** The values are equal. Resolves when all are acknowledged. */
  append(values: readonly string[]): Promise<unknown>;
  close(): unknown;
}

export interface Protocol {
  /** The number and size of the values of one `append`. */
  readonly count: number;
  readonly size: number;
  /** The calls of `append` that a writer has in progress. */
  readonly depth: number;
  open(address: string, log: string, name: string): Promise<Connection>;
}

export const PROTOCOLS: Readonly<Record<string, Protocol>> = {
  producer: {
    count: 250,
    size: 1000,
    depth: 16,
    async open(address, log, name) {
      const client = await connect(address);
      const producer = client.producer(log, { name, onError() {} });
      return {
        append(values) {
          const value = Buffer.from(values[0]!);
          for (let i = 1; i < values.length; i++) producer.append({ value });
          return producer.send({ value });
        },
        close: () => client.close(),
      };
    },
  },
  http: {
    count: 100,
    size: 1000,
    depth: 2,
    open: async (address, log) => ({
      async append(values) {
        const request = { method: 'POST', body: values.join('\n') };
        const response = await fetch(`http://${address}/v1/logs/${log}/records`, request);
        const text = await response.text();
        if (!response.ok) throw new Error(`status ${response.status}: ${text}`);
      },
      close() {},
    }),
  },
  sqs: {
    count: 10,
    size: 10_000,
    depth: 2,
    open: async (address, log) => ({
      async append(values) {
        const entries = values.map((MessageBody) => ({ MessageBody }));
        const { Failed } = await new Queue(new Sqs(address), log).batch('SendMessageBatch', entries);
        if (Failed.length > 0) throw new Error(Failed[0].Code);
      },
      close() {},
    }),
  },
  kafka: {
    count: 250,
    size: 1000,
    depth: 5,
    async open(address, log) {
      const client = await KafkaClient.connect(address);
      return {
        async append(values) {
          const { error } = await client.produce(log, values);
          if (error !== 0) throw new Error(`error ${error}`);
        },
        close: () => client.close(),
      };
    },
  },
};
