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

/** A `..` segment in a decoded path. A proxy inside the task may decode the path once more, so each character may still be escaped. */
const PARENT_SEGMENT = String.raw`([/\\]|%2f|%5c)([.]|%2e){2}([/\\;]|%2f|%5c|%3b)`;

/** Conditions under which applications disagree about the meaning of a path. Every restricted route rejects such a request. */
export const AMBIGUOUS_PATH_CONDITIONS = [
  // URL parsers read `//x/admin` as the path `/admin` on the host `x`.
  String.raw`{ path -m reg '^//|\\|%00|#' }`,
  // HTTP/2 can carry unescaped bytes beyond ASCII, and some frameworks trim those that are white space in Latin-1.
  "{ path -m reg '[^!-~]' }",
  // The canonical path cannot show these, because it lacks the parameters.
  `{ path,url_dec,concat(/) -i -m reg '${PARENT_SEGMENT}' }`,
];

const HAS_DEFAULT_PORT = "{ var(txn.scheme),concat(:,txn.port) -m reg '^(http:0*80|https:0*443)$' }";

/** For a route whose requests another service judges. Rejects ambiguous paths, and gives it and the task the same host name. */
export const canonicalRequestLines = [
  `http-request set-var(txn.path) ${CANONICAL_PATH}`,
  `${INVALID_PATH} if ${[...INVALID_PATH_CONDITIONS, ...AMBIGUOUS_PATH_CONDITIONS].join(' || ')}`,
  'http-request set-var(txn.port) req.fhdr(host),field(2,:) if { req.fhdr(host) -m sub : }',
  'http-request set-header Host %[var(txn.host)]',
  `http-request set-header Host %[var(txn.host)]:%[var(txn.port)] if { var(txn.port) -m found } !${HAS_DEFAULT_PORT}`,
  'http-request set-header X-Forwarded-Host %[req.fhdr(host)]',
];
