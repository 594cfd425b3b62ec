// The parts that the layouts of docs/protocol/jobs.md share.
import { JOB_FIELDS } from './job-layouts.ts';

export const SEARCH_FIELDS = [
  ['states', 'u8'],
  ['key', 'bytes?'],
  ['task', 'str?'],
  ['error', 'str?'],
  ['cause', 'str?'],
  ['cursor', 'bytes'],
] as const;

export const SEARCH_PAGE_FIELDS = [
  ['scanned', 'u32'],
  ['selection', 'bytes'],
  ['next', 'bytes'],
] as const;

export const FOUND_JOB_FIELDS = [
  ...JOB_FIELDS,
  ['flags', 'u8'],
  ['key', 'bytes'],
  ['task', 'str'],
  ['append_time', 'u64'],
] as const;

export const CAUSE_FIELDS = [
  ['cause', 'str'],
  ['count', 'u32'],
] as const;
