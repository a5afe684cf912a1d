/** Runs the real API handlers for volumes and stacks on a simulated manager. Only the calls to the nodes are simulated. */

import {
  type ApiPorts,
  cloneHandlers,
  rotationHandlers,
  stackHandlers,
  stackOperationHandlers,
  type VolumesPort,
  volumeHandlers,
} from '../../../src/api/index.ts';
import { baseError, type Clock, type Random, sleep } from '../../../src/base/index.ts';
import { findVolumeRecord, snapshotGroupOf } from '../../../src/control/index.ts';
import type { NodeId, NodeQuery } from '../../../src/model/index.ts';
import { volumeDataError } from '../../../src/volumes/index.ts';
import { createClock } from '../virtual/index.ts';
import type { Server } from '../workload/client.ts';
import { isInUse } from './cluster-data.ts';
import type { Host } from './host.ts';
import { simulatedExamination } from './leader-jobs.ts';
import type { World } from './world.ts';

const MAX_LATENCY_MS = 300;

const handlersOf = (ports: ApiPorts) => ({
  ...volumeHandlers(ports),
  ...stackHandlers(ports),
  ...stackOperationHandlers(ports),
  ...rotationHandlers(ports),
  ...cloneHandlers(ports),
});

type Handlers = ReturnType<typeof handlersOf>;
type Exchange = Parameters<Handlers['POST /volume-operations/{id}/cancel']>[0] &
  Parameters<Handlers['DELETE /stacks/{name}']>[0] &
  Parameters<Handlers['POST /stacks/{name}/deploy']>[0] &
  Parameters<Handlers['POST /stacks/{name}/rehearse']>[0] &
  Parameters<Handlers['GET /clones/{name}']>[0] &
  Parameters<Handlers['GET /snapshot-choice']>[0];

export interface VolumeApi {
  readonly handlers: Handlers;
  readonly clock: Clock;
  /** Returns the request of an administrator, with the parameter in its path and the flags in its query. */
  request(parameter?: string, query?: string): Exchange;
}

/** Returns the API of one manager. If that manager is killed, its pending requests never settle. */
export function openVolumeApi(world: World, { manager, process }: Server, random: Random): VolumeApi {
  const clock = createClock(process, () => manager.storeNow());
  const managerPort = {
    view: () => manager.view(),
    storeNow: () => manager.storeNow(),
    readBarrier: () => process.receive(manager.readBarrier()),
    watch: (listener: Parameters<typeof manager.watch>[0]) => manager.watch(listener),
    update: (build: Parameters<typeof manager.update>[0]) => process.receive(manager.update(build)),
  };
  const volumes = simulatedVolumesPort(world, clock, random);
  const examiner = { examineNode: async (_nodeId: NodeId, query: NodeQuery) => simulatedExamination(query) };
  // These handlers use no other ports, and no other fields of a request.
  const swarm = { manager: () => managerPort, membership: () => ({ kind: 'active' }) };
  const ports = { clock, random, volumes, examiner, swarm } as unknown as ApiPorts;
  const request = (parameter = '', query = '') => {
    const fields = { signal: new AbortController().signal, queryParams: new URLSearchParams(query) };
    return { ...fields, caller: { kind: 'socket' }, param: () => parameter } as unknown as Exchange;
  };
  return { handlers: handlersOf(ports), clock, request };
}

export function simulatedVolumesPort(world: World, clock: Clock, random: Random) {
  const connect = async (nodeId: NodeId, signal: AbortSignal) => {
    await sleep(clock, 1 + random.below(MAX_LATENCY_MS), signal);
    const host = world.data.reach(nodeId);
    if (host === undefined) throw baseError('deadline-exceeded', { what: 'the connection', timeoutMs: MAX_LATENCY_MS });
    return host;
  };
  /** Runs some work on a node. The request or the response is lost if the node is unreachable at that time. */
  const call = async <T>(nodeId: NodeId, signal: AbortSignal, work: (host: Host) => T | Promise<T>) => {
    const result = await work(await connect(nodeId, signal));
    await connect(nodeId, signal);
    return result;
  };
  return {
    listVolumes: (nodeId, _withSizes, signal) => call(nodeId, signal, ({ data }) => data.listVolumes()),
    checkVolumes: (nodeId, volumes, signal) =>
      call(nodeId, signal, ({ data }) => Array.fromAsync(volumes, (volume) => data.marks.check(volume, signal))),
    forgetVolume: (nodeId, { Name }, deletesData, signal) =>
      call(nodeId, signal, async (host) => {
        if (deletesData && isInUse(host, Name))
          throw volumeDataError('volume-node-failed', { node: host.name, reason: `${Name} is in use` });
        if (deletesData && host.data.volumes.has(Name)) await host.data.copies.removeVolume(Name, true, signal);
        await host.data.marks.forget(Name, signal);
      }),
    describeStandby: (nodeId, recordIds, signal) =>
      call(nodeId, signal, ({ data }) => data.standby.describe(recordIds, signal)),
    listLocalSnapshots: (nodeId, signal) => call(nodeId, signal, ({ data }) => data.listCopies(signal)),
    takeSnapshots: (nodeId, volumes, signal) =>
      call(nodeId, signal, ({ data }) => {
        const view = world.view();
        const records = volumes.flatMap(({ Name }) => (view && findVolumeRecord(view, nodeId, Name)) ?? []);
        return view === undefined ? [] : data.takeSnapshots(snapshotGroupOf(view, records), 'manual');
      }),
    purgeCopies: (nodeId, ids, signal) => call(nodeId, signal, ({ data }) => data.purge(ids)),
    listSnapshots: async () => world.data.listBackups(),
    findRecentListing: () => undefined,
  } satisfies Partial<VolumesPort>;
}
