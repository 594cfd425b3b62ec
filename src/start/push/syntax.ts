// How pushes are named in flags, environment variables and the settings file. The settings that a push shares
// with forwards have the same meanings.
import type { Syntax } from '../forwards/given.ts';

export const PUSH_SYNTAX: Syntax = {
  noun: 'push',
  plural: 'pushes',
  name: /^[\w-][\w.-]{0,199}\/[\w-][\w.-]{0,199}$/,
  nameRule: 'the form LOG/GROUP, such as jobs/mail',
  nameCharacters: '[\\w./-]',
  example: 'LOG/GROUP=URL, such as jobs/mail=http://localhost:3000/mail',
  optionExample: 'LOG/GROUP.KEY=VALUE, such as jobs/mail.parallel=32',
  exampleName: 'jobs/mail',
  adviceIfTwice: 'to send every job to two endpoints, give each its own group',
  keys: [
    'url',
    'parallel',
    'fair',
    'maxHeldPerKey',
    'signingKeyFile',
    'tokenFile',
    'headersFile',
    'contentType',
    'keepHeaders',
    'allowPlaintext',
    'proxy',
    'tlsDir',
    'tlsCa',
    'tlsCert',
    'tlsKey',
    'tlsServername',
  ],
};
