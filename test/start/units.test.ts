// Human forms of sizes, durations, addresses and times.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { exactDuration, exactSize, formatAddress, formatSize, isLoopback, parseAddress, parseDuration, parseDurationOrSeconds, parseQueryTime, parseSize, parseTime } from '../../src/text/units.ts';

const test = suite('units');

test('sizes have a unit, in powers of 1024 or of 1000; only 0 needs none', () => {
  const sizes: [string, number][] = [
    ['0', 0], ['0B', 0], ['4096B', 4096], ['64KiB', 65_536], ['64k', 65_536], ['64 kib', 65_536], ['1kB', 1000], ['1.5MiB', 1_572_864],
    ['2MB', 2_000_000], ['1GiB', 1024 ** 3], ['1g', 1024 ** 3], ['3TiB', 3 * 1024 ** 4], [' 10B ', 10],
  ];
  for (const [text, bytes] of sizes) assert.is(parseSize(text), bytes, text);
  const wrong = ['', ' ', 'MiB', '1 MiBs', '-1B', '1e3', '1e3B', '0x10', '9999999TiB', '4096', '10', '1.5', '0.1B', '1,5MiB', '5d', '1constructor'];
  for (const text of wrong) assert.throws(() => parseSize(text), /a size with its unit/, text);
  for (const bytes of [0, 1, 1000, 72 * 1024, 5 * 1024 ** 3]) assert.is(parseSize(exactSize(bytes)), bytes);
  assert.is(exactSize(1024 ** 2), '1MiB');
});

test('durations have a unit in small letters; only 0 needs none', () => {
  const durations: [string, number][] = [
    ['0', 0], ['0s', 0], ['500ms', 500], ['1.5s', 1500], ['2m', 120_000], ['1.5h', 5_400_000], ['1h', 3_600_000], ['7d', 604_800_000], ['30 d', 2_592_000_000],
  ];
  for (const [text, ms] of durations) assert.is(parseDuration(text), ms, text);
  const wrong = ['', ' ', 's', '1w', '1y', '-1s', '1 mon', '1:30', '1h30', '1h,', '1 day -02:00:00', '30', '250', '0.5', '1e3', '1e3s', '1M', '5MiB', '1D', '0.1ms', '999999999999999d', '1constructor'];
  for (const text of wrong) assert.throws(() => parseDuration(text), /a duration with its unit/, text);
  for (const ms of [0, 1, 90_000, 1500, 604_800_000]) assert.is(parseDuration(exactDuration(ms)), ms);
  assert.is(exactDuration(90_000), '90s');
});

test('addresses are host and port, IPv6 in brackets', () => {
  const addresses: [string, string, number, string][] = [
    ['127.0.0.1:8400', '127.0.0.1', 8400, '127.0.0.1:8400'],
    ['localhost:0', 'localhost', 0, 'localhost:0'],
    [':8400', '127.0.0.1', 8400, '127.0.0.1:8400'],
    ['8400', '127.0.0.1', 8400, '127.0.0.1:8400'],
    ['[::1]:8400', '::1', 8400, '[::1]:8400'],
  ];
  for (const [text, host, port, formatted] of addresses) {
    assert.equal(parseAddress(text), { host, port });
    assert.is(formatAddress(parseAddress(text)), formatted);
  }
  for (const text of ['', 'host', 'host:', 'host:65536', '::1:8400', '[::1]', 'a:b:1']) assert.throws(() => parseAddress(text), /HOST:PORT/, text);
});

test('loopback is 127.0.0.0/8 also mapped into IPv6, ::1 and localhost, and nothing that looks like it', () => {
  for (const host of ['127.0.0.1', '127.255.0.3', '::1', '::ffff:127.0.0.1', '::FFFF:127.0.0.1', 'localhost', 'LocalHost']) assert.ok(isLoopback(host), host);
  for (const host of ['', '0.0.0.0', '::', '128.0.0.1', '1127.0.0.1', '127.0.0.1.example', 'localhost.example', '::ffff:10.0.0.1', '10.127.0.1', '::2']) {
    assert.not.ok(isLoopback(host), host);
  }
});

test('times are ISO 8601, in UTC unless they name a zone, or milliseconds since 1970', () => {
  const zone = process.env['TZ'];
  process.env['TZ'] = 'America/New_York';
  try {
    const noon = 1_769_860_800_000;
    const times: [string, number][] = [
      ['2026-01-31T12:00:00Z', noon], ['2026-01-31T12:00:00', noon], ['2026-01-31 12:00', noon], ['2026-01-31t12:00:00.250z', noon + 250],
      ['2026-01-31T12:00:00.9999', noon + 999], ['2026-01-31T14:00:00+02:00', noon], ['2026-01-31T06:30-0530', noon], ['2026-01-31', noon - 43_200_000],
      ['2024-02-29', 1_709_164_800_000], ['1970-01-01', 0], [String(noon), noon],
    ];
    for (const [text, ms] of times) assert.is(parseTime(text), ms, text);
  } finally {
    if (zone === undefined) delete process.env['TZ'];
    else process.env['TZ'] = zone;
  }
  const wrong = [
    '', 'now', '31.1.2026', '2026-13-01', '2026-00-10', '2026-02-30', '2026-04-31', '2025-02-29', '2026-01-00', '2026-01-31T25:00', '2026-01-31T24:00', '2026-01-31T12:60',
    '2026-01-31T12:00:60', '2026-01-31T12:00+15:00', '2026-01-31T12', '2026-1-31', '2026-01-31T12:00:00 CET', '1960-01-01', '0050-01-01',
    // Not milliseconds: a slip, seconds, microseconds.
    '5', '1769860800', '1769860800000000', '-1769860800000', '1.7e12',
  ];
  for (const text of wrong) assert.throws(() => parseTime(text), /a time such as/, text);
});

test('durations may have several terms and long units, as PostgreSQL and git print them', () => {
  const minutes = { '1h30m': 90, '5 min': 5, '2 weeks': 20_160, '1 day, 2 hours': 1560, '1 day 02:30:00': 1590 };
  for (const [text, count] of Object.entries(minutes)) assert.is(parseDuration(text), count * 60_000, text);
  assert.is(parseDuration('00:00:01.5'), 1500);
  assert.equal(['20', '1m30s', '00:01:30'].map(parseDurationOrSeconds), [20_000, 90_000, 90_000]);
});

test('times are accepted as PostgreSQL and git print them, also with an unescaped plus sign in a query', () => {
  const printed = [
    '2027-03-01 09:00:00+01', '2027-03-01 13:30:00.000123+05:30', '2027-03-01 00:00:00-08', '2027-03-01 09:00:00 +0100',
    '2027-03-01 08:00:00 UTC', 'Mon Mar 1 09:00:00 2027 +0100', 'Mon, 1 Mar 2027 09:00:00 +0100', '2027-03-01 08:00',
  ];
  for (const text of printed) {
    assert.is(parseTime(text), Date.UTC(2027, 2, 1, 8), text);
    assert.is(parseQueryTime(text.replace('+', ' ')), Date.UTC(2027, 2, 1, 8), text);
  }
});

test('ambiguous times are refused', () => {
  const ambiguous = ['20270301', '202703010900', '20270301090000', 'Mon Mar 1 09:00:00 2027', '1 Foo 2027 09:00 UTC'];
  for (const text of ambiguous) assert.throws(() => parseTime(text), /13 digits/, text);
});

test('sizes are shown with the unit that keeps them short', () => {
  const shown = [0, 1023, 1024, 10_240, 1_048_576, 5 * 1024 ** 3, 2000 * 1024 ** 4].map(formatSize);
  assert.equal(shown, ['0 B', '1023 B', '1.0 KiB', '10 KiB', '1.0 MiB', '5.0 GiB', '2000 TiB']);
});

test.run();
