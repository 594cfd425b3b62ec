// The paths of the Kafka programs that .ci/fetch/kafka.sh puts into the cache.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { CACHE } from '../../../.ci/cache.mjs';

export const KAFKA_CACHE = join(CACHE, 'kafka');
export const KCAT = 'kcat';
/** A Python interpreter that has confluent-kafka and aiokafka. */
export const PYTHON = join(KAFKA_CACHE, 'python/bin/python');
/** Quix Streams needs another version of confluent-kafka. */
export const QUIX_PYTHON = join(KAFKA_CACHE, 'quix/bin/python');
/** The folder with Apache Kafka's broker, Java client, console tools and Connect runtime. */
export const JARS = join(KAFKA_CACHE, 'jars');
/** The folder with Kafka Streams and Connect's file connectors. */
export const APP_JARS = join(KAFKA_CACHE, 'apps');
/** The folder with the Java client 3.9. */
export const JAVA3_JARS = join(KAFKA_CACHE, 'java3');
export const CLASS_PATH = join(JARS, '*');

/** JVM options for short runs, where the startup time matters more than the peak speed. */
export const QUICK_JVM = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xmx512m'];

/** Loads kafkajs, or one of its files, from the cache, because the project does not depend on it. */
export function loadKafkajs(file = 'index.js') {
  return createRequire(join(KAFKA_CACHE, 'index.js'))(`kafkajs/${file}`);
}
