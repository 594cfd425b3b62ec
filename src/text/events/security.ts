// Log events about certificates, tokens and policies.
import { CHECK_DISK, type EventTable } from './declaration.ts';

const RENEW_CLIENT = {
  message: 'The client certificate of a forward or mirror needs renewal.',
  remedy: 'run "sidelog certs renew NAME" at the authority, and copy client.pem here; no restart is needed',
};

export const SECURITY_EVENTS: EventTable = {
  'certificate renewed': { message: 'The server reloaded its certificate.' },
  'authorities or revocations changed': { message: 'The server reloaded its CAs and CRLs.' },
  'tokens renewed': { message: 'The server reloaded the tokens.' },
  'policy renewed': { message: 'The server reloaded the policy.' },
  'link secrets renewed': { message: 'The server reloaded the link secrets.' },
  'certificate unchanged': { message: 'A reload found no change.' },
  'tokens unchanged': { message: 'A reload found no change.' },
  'policy unchanged': { message: 'A reload found no change.' },
  'link secrets unchanged': { message: 'A reload found no change.' },
  'app has no identity': {
    message: "The app does not inherit the server's certificate and key, and has no other credential.",
    effect: 'the server rejects the app, unless it allows anonymous clients',
    remedy:
      'create a certificate with "sidelog certs issue client app", and start the app with ' +
      '"sidelog run -- env SIDELOG_TLS_DIR=certs/app COMMAND"; or set SIDELOG_TOKEN',
  },
  'certificate not renewed': {
    message: 'A reloaded file is invalid or unreadable.',
    remedy: 'correct the file',
  },
  'tokens not renewed': {
    message: 'A reloaded file is invalid or unreadable.',
    remedy: 'correct the file',
  },
  'policy not renewed': {
    message: 'A reloaded file is invalid or unreadable.',
    remedy: 'correct the file',
  },
  'link secrets not renewed': {
    message: 'A reloaded file is invalid or unreadable.',
    remedy: 'correct the file',
  },
  'revocations received': { message: 'Another node reported revoked certificates or tokens.' },
  'revocations not stored': {
    message: 'Writing revocations.txt failed.',
    effect: 'this node refuses the revoked clients, and retries the write',
    remedy: CHECK_DISK,
  },
  'too many revocations': {
    message: 'The node has dropped its oldest revocations.',
    effect: 'those apply only on the nodes whose own files have them',
    remedy: 'give every node the same CRL and token file',
  },
  refused: {
    message: 'A client failed authentication or lacks a permission.',
    effect: 'the request was not carried out',
    remedy: 'if this client should be allowed, check its credentials and the policy',
  },
  'public address refused': {
    message:
      'A connection or datagram came from a public address, and --private-network accepts only private ones.',
    effect: 'the server closed the connection, or dropped the datagram',
    remedy:
      'connect to the private address of this host, and send probes from other ranges to --metrics-listen; to serve ' +
      'public addresses, replace --private-network with --listen and --tls-dir, or behind a firewall with ' +
      '--listen, --allow-plaintext and --allow-anonymous',
  },
  'policy has a doubtful line': {
    message: 'A policy line may not match its intended clients.',
    remedy: 'check that line',
  },
  'audit log not written': {
    message: 'Appending to the audit log failed.',
    effect: 'writes continue, but these audit lines are lost',
    remedy: CHECK_DISK,
  },
  'certificate expires soon': {
    message: "The server's certificate needs renewal.",
    effect: 'writes continue until then',
    remedy: 'run "sidelog certs renew", or replace the files; no restart is needed',
  },
  'certificate expired': {
    message: "The server's certificate needs renewal.",
    effect: 'new TLS connections fail',
    remedy: 'run "sidelog certs renew", or replace the files; no restart is needed',
  },
  'forward certificate expires soon': { ...RENEW_CLIENT, effect: 'the forward delivers until then' },
  'forward certificate expired': {
    ...RENEW_CLIENT,
    effect: 'writes continue, but the upstream refuses the forward, so records wait here',
  },
  'mirror certificate expires soon': { ...RENEW_CLIENT, effect: 'the mirror and other writes continue' },
  'mirror certificate expired': { ...RENEW_CLIENT, effect: 'the mirror stops, and other writes continue' },
  'cluster secret includes formatting': {
    message: 'The secret has quotes, whitespace, comments or an unusual encoding.',
    remedy: 'copy this file to every node unchanged',
  },
  'peers are taken without proof': {
    message: 'Other nodes are not authenticated.',
    remedy: 'replace --insecure-peers with --cluster-secret-file or --tls-dir',
  },
};
