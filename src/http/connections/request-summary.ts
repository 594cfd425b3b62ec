// What the list of connections keeps of an HTTP connection's latest request.
//
// Invariant: a summary has a bounded size and no part of the URL, which may be a signed link.
import type { IncomingMessage } from 'node:http';
import { CLIENT_NAME_LENGTH_MAX, truncatedCopy } from '../../wire/session/client-summary.ts';
import { proxyHeaderOf } from '../access.ts';
import { API_PATH, STREAM_PATH } from '../answer.ts';
import { isSqsRequest } from '../sqs/port.ts';

/** Longer than any header with a valid token. */
const AUTHORIZATION_LENGTH_MAX = 512;

export interface RequestSummary {
  readonly protocol: 'http' | 'streams' | 'sqs';
  readonly userAgent: string;
  /** The list authenticates the client again, so that requests need not record their identity. */
  readonly authorization: string;
  readonly proxyHeader: string | null;
}

export function summarizeRequest(request: IncomingMessage): RequestSummary {
  const { 'user-agent': userAgent = '', authorization = '' } = request.headers;
  return {
    protocol: protocolOf(request),
    userAgent: truncatedCopy(userAgent, CLIENT_NAME_LENGTH_MAX),
    authorization: truncatedCopy(authorization, AUTHORIZATION_LENGTH_MAX),
    proxyHeader: proxyHeaderOf(request.headers),
  };
}

function protocolOf(request: IncomingMessage): RequestSummary['protocol'] {
  const { url = '' } = request;
  if (url.startsWith(API_PATH)) return url.startsWith(STREAM_PATH) ? 'streams' : 'http';
  return isSqsRequest(request) ? 'sqs' : 'http';
}
