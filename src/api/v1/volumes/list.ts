import { messageOf, Semaphore, withTimeout } from '../../../base/index.ts';
import type { ClusterVolumes } from '../../../contract/index.ts';
import {
  findVolumeRecord,
  hasHiddenContainers,
  hasVolumeHost,
  replicasWithVolumes,
  visibleView,
  volumeMountsOn,
} from '../../../control/index.ts';
import { copyHolderOf, nameOf, type Permissions } from '../../../model/index.ts';
import { lastBackupOf, standbysByRecord } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { flag } from '../../http/query.ts';
import { json } from '../../http/response.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { readProtection } from './protection.ts';

/** The limit is shared by all requests, because any viewer can send them. */
const MAX_CONCURRENT_NODES = 16;
const NODE_TIMEOUT_MS = 30_000;

export function volumeListHandlers(ports: ApiPorts) {
  const permits = new Semaphore(MAX_CONCURRENT_NODES);
  return {
    'GET /volumes': async (exchange) => json(await listVolumes(ports, permits, exchange)),
  } satisfies Handlers;
}

async function listVolumes(ports: ApiPorts, permits: Semaphore, exchange: Exchange<'sizes'>): Promise<ClusterVolumes> {
  const { signal, queryParams: query } = exchange;
  const permissions = exchange.identity?.permissions;
  const withSizes = flag(query, 'sizes');
  const view = await consistentView(ports.swarm, signal);
  const port = requireVolumes(ports);
  const standbys = standbysByRecord(await readProtection(ports, permissions));
  const users = servicesByVolume(view, permissions);
  const result: ClusterVolumes = { Volumes: [], Missing: [] };
  const nodes = [...view.list('node')].filter(hasVolumeHost);
  await Promise.all(
    nodes.map(async (node) => {
      const Hostname = nameOf('node', node);
      if (node.Status.State !== 'ready') return void result.Missing.push({ Hostname, Reason: 'the node is not ready' });
      const what = withSizes ? 'measuring the volumes (skip that with --no-size)' : 'listing the volumes';
      const list = () =>
        withTimeout(ports.clock, { timeoutMs: NODE_TIMEOUT_MS, what, signal }, (inner) =>
          port.listVolumes(node.ID, withSizes, inner),
        );
      try {
        for (const { Mark: _mark, ...volume } of await permits.run(list, signal)) {
          if (hasHiddenContainers(permissions) && !permissions?.views(volume.Stack)) continue;
          const key = `${node.ID}/${volume.Name}`;
          const LastBackup = lastBackupOf(view, node.ID, volume.Name);
          const Services = [...(users.get(key) ?? [])].sort();
          const record = findVolumeRecord(view, node.ID, volume.Name);
          const Standby = standbys.get(record?.ID ?? '');
          const holder = record && !Standby ? view.get('node', copyHolderOf(record) ?? '') : undefined;
          result.Volumes.push({
            ...volume,
            NodeID: node.ID,
            Hostname,
            Services,
            ...(Standby && { Standby }),
            ...(holder && { FormerStandby: nameOf('node', holder) }),
            ...(LastBackup && { LastBackup }),
          });
        }
      } catch (error) {
        result.Missing.push({ Hostname, Reason: messageOf(error) });
      }
    }),
  );
  signal.throwIfAborted();
  result.Volumes.sort((a, b) => a.Name.localeCompare(b.Name) || a.Hostname.localeCompare(b.Hostname));
  result.Missing.sort((a, b) => a.Hostname.localeCompare(b.Hostname));
  return result;
}

/** Returns the names of the services that use each volume, by node ID and volume name. */
function servicesByVolume(view: View, permissions: Permissions | undefined): Map<string, Set<string>> {
  const users = new Map<string, Set<string>>();
  for (const replica of replicasWithVolumes(visibleView(view, permissions))) {
    const node = view.get('node', replica.nodeId ?? '');
    for (const { Source } of node === undefined ? [] : volumeMountsOn(replica, node)) {
      const key = `${replica.nodeId}/${Source}`;
      users.set(key, (users.get(key) ?? new Set()).add(nameOf('service', replica.service)));
    }
  }
  return users;
}
