// Tells the operator how to fix an S3 error.
import type { Operation } from '../http/client.ts';
import { errorTextOf, parseError } from '../http/errors.ts';
import type { HttpResponse } from '../http/transport.ts';
import { textOf } from '../http/xml.ts';

const PERMISSIONS: Record<Operation, string> = {
  create: 's3:PutObject on the prefix',
  // Without s3:ListBucket, Amazon reports a missing object as a denied request.
  get: 's3:GetObject on the prefix, and for a missing object s3:ListBucket on the whole bucket',
  list: 's3:ListBucket on the bucket',
  delete: 's3:DeleteObject on the prefix',
  listVersions: 's3:ListBucketVersions on the bucket',
  deleteVersion: 's3:DeleteObjectVersion on the prefix',
};

const REMEDIES = new Map([
  ['NoSuchBucket', 'create the bucket, or check its name and the endpoint'],
  ['InvalidAccessKeyId', 'check the access key, and that the endpoint is the right one'],
  ['SignatureDoesNotMatch', 'check the secret key, and that no proxy changes the host or the path'],
  ['ExpiredToken', 'renew the credentials; those in variables cannot change while sidelog runs'],
  ['NotImplemented', 'the store must support PUT with If-None-Match'],
  ['InvalidObjectState', 'restore the archived object, and exclude the prefix from lifecycle rules'],
]);

/** `region` is the one that the request was signed for. */
export function remedyFor(operation: Operation, response: HttpResponse, region: string): string | undefined {
  const { status, headers } = response;
  const named = headers['x-amz-bucket-region'] ?? textOf(errorTextOf(response), 'Region');
  if (typeof named === 'string' && named !== region && /^[a-z\d-]{1,32}$/.test(named)) {
    return `the bucket is in another region: set AWS_REGION=${named}`;
  }
  if (status >= 300 && status < 400) return 'redirects are not followed: check the region and the endpoint';
  const { code, detail } = parseError(response);
  if (code.startsWith('KMS.') || (code === 'AccessDenied' && /\bkms\b/i.test(detail))) {
    return "the bucket's KMS key must be enabled, and the credentials need kms:GenerateDataKey and kms:Decrypt on it";
  }
  if (code === 'AccessDenied') return `the credentials need ${PERMISSIONS[operation]}`;
  const isForeign = code === '' && status < 500 && status !== 429;
  return isForeign ? 'is the endpoint that of an S3 store?' : REMEDIES.get(code);
}
