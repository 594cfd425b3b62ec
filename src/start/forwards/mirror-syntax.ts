// How mirrors are named in flags, environment variables and the settings file.
import { FORWARD_SYNTAX, type Syntax } from './given.ts';
import { keysWith } from './keys.ts';

export const MIRROR_SYNTAX: Syntax = {
  ...FORWARD_SYNTAX,
  noun: 'mirror',
  plural: 'mirrors',
  example: 'LOG=URL, such as prices=sidelog://hub.example:8400/prices',
  optionExample: 'LOG.KEY=VALUE, such as prices.tlsDir=tls',
  exampleName: 'prices',
  adviceIfTwice: 'a log can mirror only one source',
  keys: ['url', 'onReplaced', 'position', 'copyPositions', 'tokenFile', 'allowPlaintext', ...keysWith('tls')],
};
