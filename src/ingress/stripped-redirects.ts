// Puts the prefix that `strip-path` has removed back into a task's redirect. See docs/design/ingress.md#route-options.

/** The maps with which the public frontend selects a route. */
interface RouteMaps {
  readonly hosts: string;
  readonly wildcards: string;
  readonly prefixes: string;
}

const LOCATION = 'res.fhdr(location)';
const ORIGIN = '^https?://[^/]+';

/** The rules of a route's backend, after it has stripped the path. */
export function rememberPrefixLines(prefix: string): readonly string[] {
  return [`http-request set-var(txn.prefix) str(${prefix})`, 'http-request set-var(txn.task_path) path'];
}

/**
 * The last `http-response` rules of a frontend. They would slow down each reload if every backend had them.
 *
 * A location that matches a route stays as it is, because the task may have added the prefix itself, or may send its visitors
 * to another service. The exception is a redirect that only adds or removes the slash at the end of the task's path.
 */
export function restorePrefixLines({ hosts, wildcards, prefixes }: RouteMaps): readonly string[] {
  return [
    'http-response allow unless { var(txn.prefix) -m found } { res.fhdr_cnt(location) eq 1 }',
    // Browsers read `//x` and `/\x` as the host `x`.
    String.raw`acl is_local_path ${LOCATION} -m reg '^/([^/\\]|$)'`,
    `acl has_origin ${LOCATION} -m reg '${ORIGIN}/'`,
    `acl has_own_authority ${LOCATION},field(3,/),strcmp(txn.authority) eq 0`,
    'http-response allow unless is_local_path || has_origin has_own_authority',
    `http-response set-var(res.path) "${LOCATION},regsub('${ORIGIN}|[?#].*',,g)"`,
    `http-response set-var(res.site) var(txn.host),map_str(${hosts})`,
    `http-response set-var(res.site) var(txn.host),field(2,.,0),map_str(${wildcards}) unless { var(res.site) -m found }`,
    `acl leads_to_route var(res.site),concat(,res.path,/),map_beg(${prefixes}) -m found`,
    'acl changes_slash var(txn.task_path),concat(/),strcmp(res.path) eq 0',
    'acl changes_slash var(res.path),concat(/),strcmp(txn.task_path) eq 0',
    String.raw`http-response replace-header Location '(${ORIGIN})?(/.*)' '\1%[var(txn.prefix)]\2' if changes_slash || !leads_to_route`,
  ];
}
