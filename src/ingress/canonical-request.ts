// A task may read `//admin`, `/%61dmin`, `/admin;x`, `/\admin` and `/x/../admin` as `/admin`, and `Admin.test.` as `admin.test`.
// Whatever decides about a request by its host name or its path must therefore see what they mean. These rules define that meaning.
import { respondWithPage } from './error-pages.ts';

export const INVALID_PATH = respondWithPage('invalid-path');

/** The host name in lowercase, without its port and its trailing dot. */
export const CANONICAL_HOST = 'req.fhdr(host),field(1,:),lower,rtrim(.)';

/** The decoded path, without parameters and repeated separators, and with a trailing slash. It fails on an invalid escape. */
export const CANONICAL_PATH = String.raw`"path,url_dec,concat(/),regsub(';[^/]*',,g),regsub('[/\\\\]+',/,g)"`;

/** Conditions under which `txn.path`, which has the canonical path, cannot be trusted. Browsers never send such a path. */
export const INVALID_PATH_CONDITIONS = ['!{ var(txn.path) -m beg / }', '{ var(txn.path) -m sub /../ /./ }'];

/** Applications disagree about these. For example, URL parsers read `//x/admin` as the path `/admin` on the host `x`. */
export const IS_AMBIGUOUS_PATH = String.raw`{ path -m reg '^//|\\|%00|#' }`;

const HAS_DEFAULT_PORT = "{ var(txn.scheme),concat(:,txn.port) -m reg '^(http:0*80|https:0*443)$' }";

/** For a route whose requests another service judges. Rejects ambiguous paths, and gives it and the task the same host name. */
export const canonicalRequestLines = [
  `http-request set-var(txn.path) ${CANONICAL_PATH}`,
  `${INVALID_PATH} if ${[...INVALID_PATH_CONDITIONS, IS_AMBIGUOUS_PATH].join(' || ')}`,
  // A proxy inside the task may decode the path once more.
  String.raw`${INVALID_PATH} if { var(txn.path),url_dec -m reg '[/\\][.][.][/\\;]' }`,
  'http-request set-var(txn.port) req.fhdr(host),field(2,:) if { req.fhdr(host) -m sub : }',
  'http-request set-header Host %[var(txn.host)]',
  `http-request set-header Host %[var(txn.host)]:%[var(txn.port)] if { var(txn.port) -m found } !${HAS_DEFAULT_PORT}`,
  'http-request set-header X-Forwarded-Host %[req.fhdr(host)]',
];
