// One replica of a NestJS service with default settings. It answers the requests of the pattern `double`, and sends
// one for each number on stdin. Usage: node nest-replica.mjs PACKAGE_FOLDER BROKERS
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const PATTERN = 'double';
const REPLY_TIMEOUT_MS = 10_000;

const require = createRequire(join(process.argv[2], 'index.js'));
require('reflect-metadata');
const { Controller, Module } = require('@nestjs/common');
const { NestFactory } = require('@nestjs/core');
const { ClientProxyFactory, MessagePattern, Transport } = require('@nestjs/microservices');
const { firstValueFrom, timeout } = require('rxjs');

class Doubler {
  double({ number }) {
    console.log(`handled ${number}`);
    return { number: 2 * number };
  }
}
class App {}
const method = Object.getOwnPropertyDescriptor(Doubler.prototype, 'double');
MessagePattern(PATTERN)(Doubler.prototype, 'double', method);
Controller()(Doubler);
Module({ controllers: [Doubler] })(App);

const settings = { transport: Transport.KAFKA, options: { client: { brokers: process.argv[3].split(',') } } };
const server = await NestFactory.createMicroservice(App, { ...settings, logger: false });
const client = ClientProxyFactory.create(settings);
client.subscribeToResponseOf(PATTERN);
await Promise.all([server.listen(), client.connect()]);
console.log('ready');

for await (const line of createInterface(process.stdin)) {
  const request = client.send(PATTERN, { key: line, value: { number: Number(line) } });
  firstValueFrom(request.pipe(timeout(REPLY_TIMEOUT_MS))).then(
    ({ number }) => console.log(`reply ${line} ${number}`),
    (error) => console.log(`reply ${line} ${error.name}`),
  );
}
