// Sends appends at a fixed rate, without waiting for responses, so a stall counts once for each append that it delays.
import { setTimeout as delay } from 'node:timers/promises';

/** Resolves with percentiles of the latency in milliseconds. */
export async function appendAtRate({ client, log }, rate, ms) {
  const beganMs = performance.now();
  const appends = [];
  while (appends.length < (rate * ms) / 1000) {
    appends.push(timeAppend(client, log));
    const waitMs = beganMs + (appends.length * 1000) / rate - performance.now();
    if (waitMs > 0) await delay(waitMs);
  }
  const times = (await Promise.all(appends)).sort((a, b) => a - b);
  const at = (share) => times[Math.floor(times.length * share)];
  return { p50: at(0.5), p99: at(0.99), 'p99.9': at(0.999) };
}

function timeAppend(client, log) {
  const sentMs = performance.now();
  return new Promise((resolve, reject) => {
    client.append(log, (error) =>
      error === null ? resolve(performance.now() - sentMs) : reject(new Error(error)),
    );
  });
}
