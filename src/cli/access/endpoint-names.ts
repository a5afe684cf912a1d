/** Keeps the SSH hosts of the managers among the names of the HTTPS endpoint. Only the client can resolve an SSH alias. */
import { isIP } from 'node:net';
import { formatList, formatShellArgument, messageOf } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { COMMAND, commandOf, type Node, nameOf, SSH_LABEL } from '../../model/index.ts';
import { listNodes, sshHostName } from '../../provision/index.ts';
import { printNote } from '../output.ts';
import { lacksAdminRole } from './privilege.ts';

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
  const hosts = await Promise.all(sshTargets.map(sshHostName));
  await fetchApi(
    daemon,
    v1('POST /endpoint', { body: { Version, Enabled, Names: [...new Set([...Names, ...hosts])] } }),
  );
}

/**
 * Undoes `announceManagers` for a node that has been removed or demoted. The node's role does not matter, because an interrupted
 * removal may have demoted it already. An error is only a warning.
 */
export async function withdrawManager(daemon: DaemonAddress, node: Node): Promise<void> {
  await removeEndpointName(daemon, node).catch((error: unknown) =>
    printNote(
      `Warning: the HTTPS endpoint may still list ${nameOf('node', node)} (${messageOf(error)}); check the names in: ${commandOf({ Kind: 'inspect-endpoint' })}`,
    ),
  );
}

async function removeEndpointName(daemon: DaemonAddress, node: Node): Promise<void> {
  const target = node.Spec.Labels?.[SSH_LABEL];
  if (target === undefined) return;
  if (await lacksAdminRole(daemon)) {
    if (node.Spec.Role === 'manager')
      printNote(
        `Warning: the HTTPS endpoint may still list ${nameOf('node', node)}; ask an administrator to remove it`,
      );
    return;
  }
  const { Version, Names } = await fetchApi(daemon, v1('GET /endpoint'));
  const host = await sshHostName(target);
  if (!Names.includes(host)) return;
  // Behind a NAT, several managers can have the same host.
  if ((await hostsOfManagers(daemon)).includes(host)) return;

  const remaining = Names.filter((name) => name !== host);
  // Any other DNS name may move to another manager, whose certificate must then cover it.
  const belongsToMachine = isIP(host) !== 0 || firstLabel(host) === firstLabel(nameOf('node', node));
  if (!belongsToMachine) return printNote(`Warning: ${describeKeptNames([host], remaining)}`);
  await fetchApi(daemon, v1('POST /endpoint', { body: { Version, Names: remaining } }));
  printNote(
    `Removed ${host} from the names of the HTTPS endpoint. If a pipeline has it in RUCHE_URL, update that too.`,
  );
}

const firstLabel = (name: string) => name.toLowerCase().split('.')[0];

async function hostsOfManagers(daemon: DaemonAddress): Promise<string[]> {
  const managers = (await listNodes(daemon)).filter(({ Spec }) => Spec.Role === 'manager');
  const targets = managers.flatMap(({ Spec }) => Spec.Labels?.[SSH_LABEL] ?? []);
  return await Promise.all(targets.map(sshHostName));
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
