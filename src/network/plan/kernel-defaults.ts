import type { Item } from './items.ts';

function replaceDefault(name: string, kernelDefault: number, value: number): Item {
  return { kind: 'setting', name, value: String(value), kernelDefault: String(kernelDefault) };
}

/**
 * How long a half-closed connection may be silent, in seconds. Its address translation ends with its conntrack entry,
 * so the kernel's 60 seconds would lose a slow response. kube-proxy uses the same value.
 */
const HALF_CLOSED_TIMEOUT_S = 3_600;

const halfClosedTimeout = replaceDefault('netfilter/nf_conntrack_tcp_timeout_close_wait', 60, HALF_CLOSED_TIMEOUT_S);

/** The settings for a sandbox, which translates addresses. */
export const natSysctls: readonly Item[] = [
  halfClosedTimeout,
  // By default, a segment outside the tracked window is not translated, and its receiver responds with a reset.
  replaceDefault('netfilter/nf_conntrack_tcp_be_liberal', 0, 1),
  // A network's tasks share the conntrack limit, and closed connections use most of it. A socket stays in TIME_WAIT for
  // 60 seconds, so its entry is not needed for much longer.
  replaceDefault('netfilter/nf_conntrack_tcp_timeout_time_wait', 120, 65),
];

/**
 * The settings for a host with networks. All namespaces share one neighbor table, and the kernel drops packets when it
 * is full. The default of 1,024 entries is reached by 50 tasks with 20 peers each.
 */
export const hostLimits: readonly Item[] = [
  halfClosedTimeout,
  ...['ipv4', 'ipv6'].flatMap((family) => [
    replaceDefault(`${family}/neigh/default/gc_thresh2`, 512, 32_768),
    replaceDefault(`${family}/neigh/default/gc_thresh3`, 1_024, 65_536),
  ]),
];

/**
 * Keeps a link accepting router advertisements while the host forwards IPv6. With the default value, enabling forwarding
 * deletes the default route that the host has learned.
 */
export function acceptRouterAdvertisements(link: string): Item {
  return replaceDefault(`ipv6/conf/${link}/accept_ra`, 1, 2);
}
