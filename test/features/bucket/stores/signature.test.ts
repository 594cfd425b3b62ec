// The four worked examples of the S3 API reference, "Signature Calculations for the Authorization Header".
import { createHash } from 'node:crypto';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { sharedKeyAuthorization } from '../../../../src/features/bucket/stores/azure/signature.ts';
import { signedHeaders } from '../../../../src/features/bucket/stores/s3/signature.ts';
import { encodePath, encodeQuery } from '../../../../src/features/bucket/stores/http/url.ts';

const test = suite('features/bucket/stores/signature');

const KEYS = {
  accessKeyId: 'AKIAIOSFODNN7EXAMPLE',
  secretAccessKey: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
};

function authorize(method: string, path: string, { query = {}, headers = {}, body = '' }): string {
  const request = {
    method,
    path: encodePath(path),
    query: encodeQuery(query),
    headers: { host: 'examplebucket.s3.amazonaws.com', ...headers },
    bodyHash: createHash('sha256').update(body).digest('hex'),
  };
  return signedHeaders(request, KEYS, 'us-east-1', Date.UTC(2013, 4, 24)).authorization!;
}

test('GET of an object is signed as Amazon shows', () => {
  assert.is(
    authorize('GET', '/test.txt', { headers: { range: 'bytes=0-9' } }),
    'AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, ' +
      'SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, ' +
      'Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41',
  );
});

test('PUT of an object is signed as Amazon shows', () => {
  const headers = { date: 'Fri, 24 May 2013 00:00:00 GMT', 'x-amz-storage-class': 'REDUCED_REDUNDANCY' };
  assert.match(
    authorize('PUT', '/test$file.text', { headers, body: 'Welcome to Amazon S3.' }),
    'Signature=98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd',
  );
});

test('a parameter without a value, and a listing, are signed as Amazon shows', () => {
  assert.match(
    authorize('GET', '/', { query: { lifecycle: '' } }),
    'Signature=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543',
  );
  assert.match(
    authorize('GET', '/', { query: { prefix: 'J', 'max-keys': '2' } }),
    'Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7',
  );
});

test('all but the unreserved characters are encoded, and a slash only in the query', () => {
  assert.is(encodePath("/a b/ü+!'()*~-_.%"), '/a%20b/%C3%BC%2B%21%27%28%29%2A~-_.%25');
  assert.is(encodeQuery({ prefix: 'a/b c=' }), 'prefix=a%2Fb%20c%3D');
});

test('Azure: the names of parameters are signed in lower case', () => {
  const signatureOf = (query: Record<string, string>): string =>
    sharedKeyAuthorization({ method: 'GET', path: '/acme', query }, 'account', 'ZHVtbXk=');
  assert.is(signatureOf({ startFrom: 'A', comp: 'list' }), signatureOf({ startfrom: 'A', comp: 'list' }));
  assert.is.not(signatureOf({ startFrom: 'A' }), signatureOf({ startFrom: 'a' }));
});

test.run();
