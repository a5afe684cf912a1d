import { type Batch, batch } from './commands.ts';
import type { KnownNetwork, KnownNetworks } from './desired-state.ts';
import { hasFallback } from './load-balancer.ts';
import { bare, isIpv4, LINK_PREFIX, MACHINE, sandboxOf } from './names.ts';
import { endsOf } from './uplink.ts';

/**
 * Has the kernel forget connections that lead nowhere since `before`. Who sends on one to a task that has ended hears at once that it is over, and
 * not after minutes without an answer. Datagrams of one port go the way of their first for as long as they keep coming, also when there was nobody
 * then: they go to a task that lives. Walks the tasks and services of all networks.
 */
export function endedConnections(before: KnownNetworks | undefined, after: KnownNetworks): readonly Batch[] {
  const earlier = new Map(before?.networks.map((network) => [network.id, network]));
  const lines = new Map<string, readonly string[]>();
  const forget = (namespace: string, which: readonly string[]) => {
    // The program fails where it finds none.
    const commands = which.map((one) => `${one} > /dev/null 2>&1 || :`);
    if (commands.length > 0) lines.set(namespace, [...(lines.get(namespace) ?? []), ...commands]);
  };
  for (const network of after.networks) {
    const was = earlier.get(network.id);
    if (was === undefined) continue;
    const ended = [...addressesOfTasks(was).difference(addressesOfTasks(network))].map(forgetting);
    const unled = [...servedAddresses(network).difference(servedAddresses(was))].map(
      (vip) => `${forgetting(vip)} -p udp`,
    );
    const isMesh = network.published !== undefined;
    for (const { namespace } of network.tasks) forget(namespace, isMesh ? ended : [...ended, ...unled]);
    const sandbox = sandboxOf(after.owner, network.id);
    if (hasFallback(network)) forget(sandbox, [...ended, ...unled]);
    if (!isMesh) continue;
    forget(sandbox, ended);
    if (!servedPorts(network).isSubsetOf(servedPorts(was)))
      forget(sandbox, [`${forgetting(endsOf(network).sandbox)} -p udp`]);
  }
  forget(MACHINE, [...misledDatagrams(before, after), ...beforeDataPath(before, after)]);
  return [...lines].flatMap(([namespace, commands]) => batch('sh', namespace, commands));
}

/** Of services that have tasks. */
function servedAddresses({ services }: KnownNetwork): Set<string> {
  return new Set(services.flatMap(({ vips, backends }) => (backends.length > 0 ? vips.map(bare) : [])));
}

function servedPorts({ published = [] }: KnownNetwork): Set<number> {
  return new Set(
    published.flatMap((port) => (port.protocol === 'udp' && port.backends.length > 0 ? port.published : [])),
  );
}

/** Those to ports of the machine that lead elsewhere now. */
function misledDatagrams(before: KnownNetworks | undefined, after: KnownNetworks): readonly string[] {
  const [were, are] = [waysOfPorts(before ?? { networks: [], hostPorts: [] }), waysOfPorts(after)];
  return [...new Set([...were.keys(), ...are.keys()])].flatMap((port) => {
    const was = were.get(port);
    if (was === are.get(port)) return [];
    const toPort = `conntrack -D -f ipv4 -p udp --dport ${port}`;
    // Where it led nowhere the machine itself had them. Those that an earlier daemon led on, and those to other machines, go on.
    return was === undefined ? `for own in $(${OWN_ADDRESSES}); do ${toPort} -r $own; done` : `${toPort} --dst-nat`;
  });
}

/** Those that were translated to or from the port of networks before there were rules for it, which judge first packets alone. */
function beforeDataPath(before: KnownNetworks | undefined, { members, dataPath }: KnownNetworks): readonly string[] {
  if (members.length === 0 || (before?.members.length ?? 0) > 0) return [];
  const all = `conntrack -D -f ${isIpv4(dataPath.address) ? 'ipv4' : 'ipv6'} -p udp`;
  return [`${all} --reply-port-src ${dataPath.port} --dst-nat`, `${all} --reply-port-dst ${dataPath.port} --src-nat`];
}

const OWN_ADDRESSES = `ip -o -4 address | sed -nE '/ ${LINK_PREFIX}/!s/.* inet ([0-9.]+).*/\\1/p'`;

/** Where each port of UDP leads. */
function waysOfPorts({
  networks,
  hostPorts,
}: Pick<KnownNetworks, 'networks' | 'hostPorts'>): ReadonlyMap<number, string> {
  const ports = [...hostPorts, ...networks.flatMap(({ published = [] }) => published)];
  return new Map(
    ports
      .filter(({ protocol }) => protocol === 'udp')
      .map((port) => [port.published, 'address' in port ? `${port.address}:${port.target}` : 'mesh']),
  );
}

function addressesOfTasks({ tasks, remote }: KnownNetwork): Set<string> {
  const elsewhere = remote.filter(({ gateway }) => gateway !== undefined);
  return new Set([...tasks, ...elsewhere].flatMap(({ addresses }) => addresses.map(bare)));
}

function forgetting(address: string): string {
  return `conntrack -D -f ${isIpv4(address) ? 'ipv4' : 'ipv6'} -r ${address}`;
}
