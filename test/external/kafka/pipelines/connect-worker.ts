// A worker of distributed Kafka Connect.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { temporaryFolder, until } from '../../../support/sidecar.ts';
import { Driver } from '../faults/drivers.ts';
import { APP_JARS, CLASS_PATH, QUICK_JVM } from '../programs.mjs';
import { APP_WAIT_MS } from './apps.ts';

export const [CONFIGS, OFFSETS, STATUS] = ['connect-configs', 'connect-offsets', 'connect-status'];
const CONVERTER = 'org.apache.kafka.connect.storage.StringConverter';

export class Worker {
  readonly address: string;
  readonly driver: Driver;

  constructor(brokers: readonly string[], address: string) {
    const file = join(temporaryFolder(), 'worker.properties');
    const properties = {
      'bootstrap.servers': brokers,
      'group.id': 'workers',
      'config.storage.topic': CONFIGS,
      'offset.storage.topic': OFFSETS,
      'status.storage.topic': STATUS,
      'key.converter': CONVERTER,
      'value.converter': CONVERTER,
      listeners: `http://${address}`,
      // The default scans every jar, which only takes time.
      'plugin.discovery': 'service_load',
    };
    writeFileSync(
      file,
      Object.entries(properties)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
    );
    const java = ['java', ...QUICK_JVM, '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn'];
    const command = [
      ...java,
      '-cp',
      `${CLASS_PATH}:${join(APP_JARS, '*')}`,
      'org.apache.kafka.connect.cli.ConnectDistributed',
    ];
    this.address = address;
    this.driver = new Driver({ name: 'Connect', command }, [file], () => {});
  }

  /** Connect refuses requests while it starts or rebalances, so this repeats one until it succeeds. */
  request(
    path: string,
    config?: object,
    method = 'PUT',
  ): Promise<{ tasks: { worker_id: string; state: string }[] }> {
    const change = {
      method,
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(config),
    };
    const attempt = async (): Promise<unknown> => {
      const response = await fetch(`http://${this.address}${path}`, config && change).catch(() => null);
      return response?.ok === true && (response.status === 204 || response.json());
    };
    return until(attempt, APP_WAIT_MS).catch(() =>
      assert.unreachable(`${path} fails: ${this.driver.stderr}`),
    );
  }
}
