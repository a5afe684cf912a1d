import { readdirSync, readFileSync } from 'node:fs';
import { externalLinks, LINK_PREFIX } from '../../network/index.ts';
import { ifExists } from '../../os/index.ts';
import type { Finding } from '../findings.ts';
import type { Run } from './inspect.ts';

/** The parts of the host's state that decide which kernel settings the data path needs. */
export interface HostSysctls {
  /** Returns a value by its path under /proc/sys/net, or `undefined` if the kernel does not have it. */
  readonly read: (path: string) => string | undefined;
  readonly links: readonly string[];
  /** The links that have a default route or the data path address. */
  readonly externalLinks: readonly string[];
  /** The links to the networks whose IPv6 traffic the host forwards. */
  readonly ipv6Uplinks: readonly string[];
}

/** The kernel drops new connections when the table is full, so the check fails shortly before that. */
const MAX_CONNTRACK_USAGE = 0.9;

/** Checks the host's kernel settings. The daemon repairs most of them, so these findings matter while it is stopped. */
export async function checkSysctls(run: Run, dataPathAddress: string): Promise<readonly Finding[]> {
  const read = (path: string) => ifExists(() => readFileSync(`/proc/sys/net/${path}`, 'latin1').trim());
  const ipv6Routes = read('ipv6/conf/all/forwarding') === undefined ? '' : await run(['ip', '-6', 'route']);
  const viaGateways = [...ipv6Routes.matchAll(/ via \S+ dev (\S+)/g)].map(([, link = '']) => link);
  return sysctlFindings({
    read,
    links: readdirSync('/proc/sys/net/ipv4/conf').filter((name) => !['all', 'default', 'lo'].includes(name)),
    externalLinks: externalLinks(dataPathAddress),
    ipv6Uplinks: viaGateways.filter((link) => link.startsWith(LINK_PREFIX)),
  });
}

/** Returns one finding for each setting that breaks the data path, or one successful finding if none does. */
export function sysctlFindings(host: HostSysctls): readonly Finding[] {
  const findings = [...ipv4Findings(host), ...ipv6Findings(host), ...conntrackFindings(host)];
  return findings.length > 0 ? findings : [{ name: 'forwarding', state: 'ok', detail: 'net.ipv4.ip_forward = 1' }];
}

function ipv4Findings({ read, links, externalLinks }: HostSysctls): readonly Finding[] {
  if (read('ipv4/ip_forward') !== '1')
    return [needs('forwarding', 'ipv4/ip_forward', 1, 'IP forwarding is disabled on this host')];
  return links.flatMap((link) => {
    const setting = (name: string) => `ipv4/conf/${link}/${name}`;
    const isManaged = link.startsWith(LINK_PREFIX);
    const findings: Finding[] = [];
    if (read(setting('forwarding')) === '0') {
      const detail = `packets that arrive on ${link} are not forwarded to or from containers`;
      const finding = needs(`forwarding on ${link}`, setting('forwarding'), 1, detail);
      // An administrator may have closed another link on purpose.
      findings.push(isManaged || externalLinks.includes(link) ? finding : { ...finding, state: 'note' });
    }
    // The link of a task without networks has this setting only if the task publishes a port.
    const isUplink = isManaged && !link.startsWith(`${LINK_PREFIX}_`);
    if (isUplink && read(setting('route_localnet')) === '0' && read('ipv4/conf/all/route_localnet') === '0') {
      const detail = 'published ports are unreachable at 127.0.0.1';
      findings.push(needs(`loopback on ${link}`, setting('route_localnet'), 1, detail));
    }
    return findings;
  });
}

function ipv6Findings({ read, ipv6Uplinks }: HostSysctls): readonly Finding[] {
  if (ipv6Uplinks.length === 0 || read('ipv6/conf/all/forwarding') === '1') return [];
  return [
    needs('IPv6 forwarding', 'ipv6/conf/all/forwarding', 1, 'tasks cannot reach IPv6 addresses outside the cluster'),
  ];
}

function conntrackFindings({ read }: HostSysctls): readonly Finding[] {
  const [count = 0, limit = 0] = ['count', 'max'].map((name) => Number(read(`netfilter/nf_conntrack_${name}`) ?? 0));
  if (limit === 0 || count < limit * MAX_CONNTRACK_USAGE) return [];
  const detail = `${count} of ${limit} connection tracking entries are in use, and further connections are dropped`;
  return [needs('conntrack', 'netfilter/nf_conntrack_max', limit * 2, detail)];
}

function needs(name: string, path: string, value: number, detail: string): Finding {
  // In the dotted form of a name, a slash stands for a dot in the name of a link.
  const dotted = path.replace(/[./]/g, (separator) => (separator === '/' ? '.' : '/'));
  return { name, state: 'missing', detail, fix: `sysctl -w net.${dotted}=${value}` };
}
