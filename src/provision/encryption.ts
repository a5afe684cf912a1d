import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { type Cluster, isClusterEncrypted, tunnelPorts, WIREGUARD_MISSING } from '../model/index.ts';
import { readScript } from '../os/index.ts';
import type { Machine } from './machine.ts';

/** Rejects a machine outside the cluster that has no WireGuard, or on which a program has one of its ports. */
export async function requireWireGuard(machine: Machine, dataPathPort: number): Promise<void> {
  const failure = 'WireGuard could not be checked';
  if ((await machine.run(readScript('detect-wireguard.sh'), failure)).trim() !== 'yes')
    throw machine.error(`the cluster's traffic cannot be encrypted, because ${WIREGUARD_MISSING}`);
  // The detection has loaded the module, if the kernel has one.
  if ((await machine.run('[ -d /sys/module/wireguard ] || echo missing', failure)).trim() !== '')
    machine.report('note: its kernel has no WireGuard, so it encrypts with wireguard-go, which is much slower');
  for (const port of tunnelPorts(dataPathPort))
    if ((await machine.run(`ss -anuH 'sport = :${port}'`, failure)).trim() !== '')
      throw machine.error(`another program uses ${port}/udp, which WireGuard needs`);
}

/** Makes an encrypted cluster test the paths between all of its nodes, and lower its MTU if one of them needs that. */
export async function measurePaths(cluster: DaemonAddress): Promise<void> {
  const { Version, Spec } = await fetchApi<Pick<Cluster, 'Version' | 'Spec'>>(cluster, '/swarm');
  if (!isClusterEncrypted(Spec)) return;
  await fetchApi(cluster, `/swarm/update?version=${Version.Index}&verifyEncryption=true`, { body: Spec, timeoutMs: 0 });
}
