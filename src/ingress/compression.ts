// The backend of a route cannot compress. With any filter, HAProxy never ends a stream to which `failed-requests.ts` has responded.
// The requests whose responses may be compressed therefore pass through a compressing backend and a private frontend first.
import { CANONICAL_HOST } from './canonical-request.ts';
import type { Backend } from './plan.ts';

/** A socket of the private frontend. Only HAProxy can connect to it, so it can trust the headers. */
export const PRIVATE_SOCKET = 'unix@sockets/compressed';
const BACKEND_HEADER = 'ruche-backend';

/** Has `all` or `none` for each backend whose route has the label. */
export const COMPRESSION_MAP = 'compression.map';

/** A query of an API is compressed too, but the response to an upload is not. */
export const MAX_SMALL_BODY_BYTES = 16 * 1024;

/** HAProxy matches these as prefixes. None may match `text/event-stream`, because version 2.6 holds back the last bytes of an event. */
const ASSET_TYPES = 'text/css text/javascript application/javascript application/x-javascript image/svg+xml';
const DOCUMENT_TYPES = 'text/html text/plain text/xml application/json application/xml application/xhtml+xml';

export function renderCompressionMap(backends: readonly Backend[]): string {
  const labeled = backends.filter(({ route }) => route.Compress !== undefined);
  return labeled.map(({ name, route }) => `${name} ${route.Compress ? 'all' : 'none'}\n`).join('');
}

const MODE = `var(txn.route),map_str(${COMPRESSION_MAP},assets)`;

/**
 * The rules of the public frontend, after it has set `txn.route`. They only guess, and the type of the response decides.
 *
 * Compression weakens the ETag and removes the length, which programs need for `If-Match` and for checksums. By default, it therefore
 * applies only when a browser loads a part of a page, whose headers no program sees.
 */
export const compressionLines = [
  'http-request set-var(txn.extension) path,field(-1,.)',
  'acl wants_compression req.fhdr(sec-fetch-dest),concat(:,txn.extension) -i -m str image:svg',
  'acl wants_compression req.fhdr(sec-fetch-dest) -m str script style worker',
  `acl wants_compression ${MODE} -m str all`,
  'acl is_small method GET',
  `acl is_small req.hdr(content-length) -m int le ${MAX_SMALL_BODY_BYTES}`,
  'acl accepts_gzip req.hdr(accept-encoding) -i -m beg gzip',
  `acl skips_compression ${MODE} -m str none`,
  'acl skips_compression req.hdr(upgrade) -m found',
  'acl skips_compression req.hdr(content-type) -i -m beg application/grpc',
  `http-request set-var(txn.compression) ${MODE} if wants_compression is_small accepts_gzip !skips_compression`,
  // Earlier versions end an HTTP/2 stream normally if its task cuts the response. Only Content-Length, which compression removes,
  // then keeps a browser from caching half of a file.
  '.if version_before(3.0)',
  'http-request unset-var(txn.compression) if { var(txn.compression) -m str assets } { fc_http_major ge 2 }',
  '.endif',
];

export const SELECT_COMPRESSION = 'use_backend compress-%[var(txn.compression)] if { var(txn.compression) -m found }';

/** A script that later fetches the same URL must not get the weakened ETag from a cache. */
const VARY_BY_DESTINATION = `http-response add-header Vary Sec-Fetch-Dest if { res.fhdr(etag) -m beg '"' }`;

/** The lines of a backend whose server is the private frontend. */
export const privateBackendLines = [
  // The private frontend logs the request.
  'http-request set-log-level silent',
  `http-request set-header ${BACKEND_HEADER} %[var(txn.route)]`,
  // Clients must not share a connection, because NTLM authenticates it as a whole.
  'http-reuse never',
];

/** The lines that make a backend compress, for each value of `txn.compression`. */
export const compressionOptions = {
  assets: ['compression algo gzip', `compression type ${ASSET_TYPES}`, VARY_BY_DESTINATION],
  all: ['compression algo gzip', `compression type ${ASSET_TYPES} ${DOCUMENT_TYPES}`],
};

export const compressingBackends = Object.entries(compressionOptions).map(([mode, options]) => ({
  name: `compress-${mode}`,
  lines: [...options, ...privateBackendLines, `server route ${PRIVATE_SOCKET}`],
}));

/** Restores the variables of the public frontend, which has checked or replaced all of these headers. */
export const privateFrontendLines = [
  `bind ${PRIVATE_SOCKET} mode 600`,
  // The connection ends with that of its client.
  'timeout http-keep-alive 24d',
  'http-request set-var(txn.client) req.hdr_ip(x-real-ip)',
  'http-request set-var(txn.scheme) req.fhdr(x-forwarded-proto)',
  `http-request set-var(txn.host) ${CANONICAL_HOST}`,
  `http-request set-var(txn.route) req.fhdr(${BACKEND_HEADER})`,
  `http-request del-header ${BACKEND_HEADER}`,
];
