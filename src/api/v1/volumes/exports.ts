import { baseError, formatList } from '../../../base/index.ts';
import type { TransferPlan } from '../../../contract/index.ts';
import {
  canSnapshot,
  findVolumeRecord,
  hostnameOfData,
  isLeftBehind,
  nameOfReplica,
  requireNoOperation,
  servicesOfRecord,
} from '../../../control/index.ts';
import { VOLUME_NAME } from '../../../model/index.ts';
import { authorizeVolumeAccess } from '../../access/backup-rules.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { flag } from '../../http/query.ts';
import { json, prefetchFirst } from '../../http/response.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { chooseCopy, findCopies, replicasMounting } from './copies.ts';

/** Each export keeps a process for as long as its client reads. */
const MAX_EXPORTS_PER_USER = 2;

export function exportHandlers(ports: ApiPorts) {
  const running = new Set<Exchange>();
  return {
    'GET /volume-export/plan': async (exchange) => json((await planExport(ports, exchange)).plan),
    'POST /volume-export': async (exchange) => {
      const { plan, nodeId, volume } = await planExport(ports, exchange);
      if (plan.NeedsConfirmation && !flag(exchange.queryParams, 'confirmed'))
        throw invalid('the export pauses tasks or reads an outdated copy, so it must be confirmed');
      admitExport(running, exchange, 'volumes');
      const chunks = await prefetchFirst(requireVolumes(ports).exportVolume(nodeId, volume, exchange.signal));
      return { kind: 'stream', status: 200, contentType: 'application/x-tar', chunks };
    },
  } satisfies Handlers;
}

/**
 * Counts a request among the running exports until it ends.
 *
 * @throws {RucheError} `queue-full` if its user has too many.
 */
export function admitExport(running: Set<Exchange>, exchange: Exchange, kind: 'snapshots' | 'volumes'): void {
  const { signal, identity } = exchange;
  signal.throwIfAborted();
  if (identity === undefined) return;
  if ([...running].filter((other) => other.identity?.user.ID === identity.user.ID).length >= MAX_EXPORTS_PER_USER)
    throw baseError('queue-full', { what: `your exports of ${kind}`, limit: MAX_EXPORTS_PER_USER });
  running.add(exchange);
  exchange.once('close', () => running.delete(exchange));
}

async function planExport(ports: ApiPorts, exchange: Exchange<'name' | 'node'>) {
  const permissions = exchange.identity?.permissions;
  const [Name, Node] = [exchange.queryParams.get('name') ?? '', exchange.queryParams.get('node')];
  if (!VOLUME_NAME.test(Name))
    throw invalid('that is not the name of a volume; to save a host path, copy it from its node');
  const view = await consistentView(ports.swarm, exchange.signal);
  const { copies, volumes } = await findCopies(ports, view, Name, exchange.signal);
  const current = [...view.find('volumeRecord', 'volume', Name)].filter((record) => !isLeftBehind(record));
  // What a move has left behind is exported only if the request names its node.
  const candidates = !Node && current.length > 0 ? current : copies;
  const copy = chooseCopy(view, candidates, { Name, ...(Node && { Node }) }, permissions);
  const { NodeID } = copy;
  const Hostname = hostnameOfData(view, copy);
  const record = findVolumeRecord(view, NodeID, Name);
  exchange.subject = { id: record?.ID, name: `${Name} on ${Hostname}` };

  const replicas = replicasMounting(view, copy);
  const users = [...replicas.map(({ service }) => service), ...(record ? servicesOfRecord(view, record) : [])];
  const volume = authorizeVolumeAccess(view, permissions, copy, users);
  requireNoOperation(view, NodeID, Name);
  const active = replicas.filter(({ runningTask }) => runningTask !== undefined).map(nameOfReplica);
  const isOutdated = volumes.some((found) => found.NodeID === NodeID && found.IsSuperseded);
  const readsSnapshot = record !== undefined && canSnapshot(record);
  const effect = readsSnapshot
    ? 'It is read from a snapshot, so its tasks keep running'
    : 'Containers that can write to it are paused until the download ends';
  const Steps = [`Export volume ${Name} on ${Hostname}. ${effect}.`];
  const pausesTasks = active.length > 0 && !readsSnapshot;
  if (pausesTasks) Steps.push(`It is in use by ${formatList(active)}.`);
  if (isOutdated) Steps.push('Warning: this is an outdated copy from before a move or a restore.');
  const plan: TransferPlan = { NodeID, Hostname, Steps, NeedsConfirmation: pausesTasks || isOutdated };
  return { plan, nodeId: NodeID, volume };
}
