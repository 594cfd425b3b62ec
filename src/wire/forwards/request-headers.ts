// Which headers of a spooled request are kept by default. All names are in lower case.

/** A name that contains or ends with one of these words carries a credential. */
const CREDENTIAL = new RegExp(
  [
    'auth(?!or(-|$))|token|secret|passw|passphrase|credential|cookie|session|jwt|bearer|assertion|csrf|xsrf',
    '(api|access|license|app|private)-?key',
    '(^|-)(key|keys|pass|pwd|otp|dsn)$',
    '^(x-honeycomb-team|verif-hash|referer)$',
  ].join('|'),
);

/** These names look like those of credentials, but describe the event or its signature. */
const NO_CREDENTIAL =
  /(^|-)(event|idempotency|routing|partition|ordering|dedup\w*|public)-key$|^paypal-auth-algo$/;

/** An authorization scheme, or a JSON Web Token. Some senders sign a webhook with the latter. */
const CREDENTIAL_VALUE = /^((bearer|basic|token|api-?key) |eyJ[\w-]+\.[\w-]+\.)/i;
const SIGNATURE = /signature|verification/;

/** A proxy sets these to say who its client is. An endpoint may trust them because they come from the forward. */
const PROXY_IDENTITY = new RegExp(
  `^(${[
    'forwarded|via|x-(forwarded|original|real|envoy|consumer|pomerium|ssl|arr)-.*',
    '(x-)?remote-.*|x-(user|username|user-name|email|groups|roles)|x-user-(id|email|groups|roles?)',
    '(x-|x-cluster-|true-|fastly-|fly-|cf-|do-)(client|connecting)-ip(v6)?|x-azure-(client|socket)ip',
    '(x-|ssl-)?client-(cert.*|dn|verify|subject-dn|issuer-dn)|x-amzn-(oidc|mtls).*|x-goog-iap-.*',
    'x-ms-client-principal.*|cf-access-.*|tailscale-.*|l5d-.*',
    '.*-(userinfo|forwarded-for)|x-appengine-user-.*|x-amzn-(ava|lattice)-.*|oidc-.*|cloudfront-viewer-.*',
  ].join('|')})$`,
);

/**
 * These are about the exchange with the spool. The forward must be able to decode the endpoint's response, and an
 * endpoint refuses an origin that is not its own.
 */
const OF_THE_SPOOL = /^(accept-encoding|origin|sec-.*|http2-settings)$/;

/** Whether this header is part of the message itself. Many servers drop or misread a name with an underscore. */
export function isEndToEnd(name: string, value: string): boolean {
  if (name.includes('_') || OF_THE_SPOOL.test(name) || PROXY_IDENTITY.test(name)) return false;
  if (CREDENTIAL_VALUE.test(value) && !SIGNATURE.test(name)) return false;
  return !CREDENTIAL.test(name) || NO_CREDENTIAL.test(name);
}
