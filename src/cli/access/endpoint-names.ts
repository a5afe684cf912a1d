/** Adds the SSH hosts of the managers to the names of the HTTPS endpoint. Only the client can resolve an SSH alias. */
import { isIP } from 'node:net';
import { formatList, formatShellArgument, messageOf } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { COMMAND, commandOf, type Node, nameOf, SSH_HOST_LABEL, SSH_LABEL, sshHostOf } from '../../model/index.ts';
import { listNodes, sshHostName, updateNode } from '../../provision/index.ts';
import { printNote } from '../shared/output.ts';
import { lacksAdminRole } from '../shared/privilege.ts';

/**
 * Lets clients fail over to new managers at the addresses that SSH uses, which differ from the advertised ones behind a NAT.
 * An error is only a warning, because the nodes already have their role.
 */
export async function announceManagers(daemon: DaemonAddress, sshTargets: readonly string[]): Promise<void> {
  if (sshTargets.length === 0) return;
  await addEndpointNames(daemon, sshTargets).catch((error: unknown) =>
    printNote(
      `Warning: clients may not find the new managers behind a NAT (${messageOf(error)}); check the names in: ${commandOf({ Kind: 'inspect-endpoint' })}`,
    ),
  );
}

async function addEndpointNames(daemon: DaemonAddress, sshTargets: readonly string[]): Promise<void> {
  const { Version, Enabled, Names } = await fetchApi(daemon, v1('GET /endpoint'));
  if (!Enabled) return;
  await recordSshHosts(daemon);
  const hosts = await Promise.all(sshTargets.map(sshHostName));
  await fetchApi(
    daemon,
    v1('POST /endpoint', { body: { Version, Enabled, Names: [...new Set([...Names, ...hosts])] } }),
  );
}

/**
 * Stores the host behind each SSH alias of a manager in a label of its node. The managers need it to take that host out of the
 * names when the node is demoted, whichever client requests that.
 */
export async function recordSshHosts(daemon: DaemonAddress): Promise<void> {
  for (const { ID, Spec } of await listNodes(daemon)) {
    const target = Spec.Labels?.[SSH_LABEL];
    if (target === undefined || Spec.Role !== 'manager') continue;
    const host = await sshHostName(target);
    if (host !== sshHostOf(Spec))
      await updateNode(daemon, ID, (node) => ({ Labels: { ...node.Spec.Labels, [SSH_HOST_LABEL]: host } }));
  }
}

/**
 * Call this before a node is demoted or removed. An error is only a warning.
 *
 * @returns A function to call afterward, which reports whether the node's name was removed.
 */
export async function watchEndpointName(daemon: DaemonAddress, node: Node): Promise<() => Promise<void>> {
  const warn = (error: unknown) =>
    printNote(
      `Warning: the HTTPS endpoint may still list ${nameOf('node', node)} (${messageOf(error)}); check the names in: ${commandOf({ Kind: 'inspect-endpoint' })}`,
    );
  const host = await findListedHost(daemon, node).catch(warn);
  return async () => {
    if (typeof host === 'string') await reportName(daemon, host).catch(warn);
  };
}

async function findListedHost(daemon: DaemonAddress, node: Node): Promise<string | undefined> {
  const target = node.Spec.Labels?.[SSH_LABEL];
  if (target === undefined || (await lacksAdminRole(daemon))) return undefined;
  const { Names } = await fetchApi(daemon, v1('GET /endpoint'));
  const host = node.Spec.Labels?.[SSH_HOST_LABEL] ?? (await sshHostName(target));
  return Names.includes(host) ? host : undefined;
}

async function reportName(daemon: DaemonAddress, host: string): Promise<void> {
  const { Names } = await fetchApi(daemon, v1('GET /endpoint'));
  if (!Names.includes(host))
    return printNote(
      `Removed ${host} from the names of the HTTPS endpoint. If a pipeline has it in RUCHE_URL, update that too.`,
    );
  const managers = (await listNodes(daemon)).filter(({ Spec }) => Spec.Role === 'manager');
  if (managers.some(({ Spec }) => sshHostOf(Spec) === host)) return;
  const others = Names.filter((name) => name !== host);
  printNote(`Warning: ${describeKeptNames([host], others)}`);
}

/** Returns a warning if a restored endpoint has other names than the hosts of its new managers, such as those of the lost ones. */
export function describeRestoredNames(names: readonly string[], hosts: readonly string[]): string | undefined {
  const inherited = names.filter((name) => !hosts.includes(name));
  return inherited.length === 0 ? undefined : describeKeptNames(inherited, hosts);
}

function describeKeptNames(kept: readonly string[], others: readonly string[]): string {
  const options = others.map((name) => `--name ${formatShellArgument(name)}`).join(' ') || '--name HOST';
  return `the HTTPS endpoint still lists ${formatList(kept)}. To drop a name that no longer points to a manager, list those that do, as in: ${COMMAND.endpointEnable} ${options}`;
}

/**
 * Chooses the URL of the endpoint to give to users. The first one can belong to a lost server, as after a restore, so
 * that of the caller's own login is preferred. But an IP address never replaces a DNS name.
 *
 * @param loginHost The host and the port of the caller's login, if it uses the endpoint.
 */
export function preferredUrl(urls: readonly string[], loginHost: string | undefined): string | undefined {
  const isAddress = (url: string) => isIP(new URL(url).hostname.replace(/^\[|\]$/g, '')) !== 0;
  const [first] = urls;
  const own = urls.find((url) => new URL(url).host === loginHost);
  if (first === undefined || own === undefined) return first;
  return isAddress(own) && !isAddress(first) ? first : own;
}
