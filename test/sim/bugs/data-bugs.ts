import { type LeaderJob, type Loop, putIfUnchanged } from '../../../src/control/index.ts';
import { FENCING_DELAY_MS, type SnapshotHolder, type StandbyEntry } from '../../../src/model/index.ts';
import type { LocalSnapshot } from '../../../src/volumes/index.ts';
import { continuousPlan, dataPlan, panicPlan, snapshotsPlan } from '../plan/named-plans.ts';
import type { Plan, ScenarioEvent } from '../plan/plan.ts';
import {
  backupAfterDeletion,
  deploymentOverAnonymousVolume,
  deploymentOverExistingVolume,
  failedRelease,
  lifeOfStandby,
  unresolvedFailure,
} from '../workload/data.ts';
import {
  afterSetUp,
  faultAfter,
  forgottenFailover,
  lossAfterRestore,
  lossOfPrimary,
  lossWithOldCopy,
  returnWithOlderDisk,
  withoutForeignChecks,
} from '../workload/failovers.ts';
import {
  deadDiskOfSlowDatabase,
  deploymentBeforeThirdManager,
  lateKillDuringPartition,
  OUTAGE_MS,
  QUIET_MS,
  restartsDuringPartition,
  scriptedOutage,
} from '../workload/outages.ts';
import type { Seams } from '../world/seams.ts';
import type { Bug } from './bug.ts';
import { mapWrites } from './loop-wrappers.ts';

function dataBug(name: string, description: string, seams: Partial<Seams>): Bug {
  return { name, description, plan: dataPlan, seams: () => seams };
}

/** Changes the lists of holders that the leader sends. */
function holdBug(name: string, description: string, change: (input: HoldInput) => HoldInput | undefined): Bug {
  const jobs: Seams['jobs'] = (all) =>
    all.map((job) => {
      if (job.name !== 'snapshot-holds') return job;
      const input: LeaderJob['input'] = (view, key) => {
        const original = job.input(view, key) as HoldInput | undefined;
        return original && change(original);
      };
      return { ...job, input };
    });
  return { name, description, seams: () => ({ jobs }) };
}

/** Changes what a standby reports about its copy. */
function copyBug(name: string, description: string, change: (entry: StandbyEntry) => StandbyEntry): Bug {
  return dataBug(name, description, {
    standbyTransport: (transport) => ({
      ...transport,
      async describeStandby(...request) {
        const inventory = await transport.describeStandby(...request);
        return { ...inventory, entries: inventory.entries.map(change) };
      },
    }),
  });
}

/** Makes a loop write each grant into the description of its task's node, as if that node had confirmed it. */
function confirmingOwnGrants(loop: Loop): Loop {
  return {
    ...loop,
    reconcile(view, context) {
      const confirmations = [...view.list('node')].flatMap((node) => {
        const LeaseGrants = [...view.tasksOfNode(node.ID)].flatMap(({ Internal }) => Internal.LeaseGrant ?? []);
        const { Internal } = node.Description ?? {};
        if (LeaseGrants.length === 0 || Internal?.LeaseGrants !== undefined) return [];
        const Description = { ...node.Description, Internal: { ...Internal, LeaseGrants } };
        return putIfUnchanged('node', { ...node, Description });
      });
      return [...loop.reconcile(view, context), ...confirmations];
    },
  };
}

/** Makes the loops start the fencing delay of a node earlier, which is the same as shortening it. */
function fencingEarlier(byMs: number): Seams['loops'] {
  return mapWrites((change, view) => {
    if (change.kind !== 'put' || change.table !== 'node') return change;
    const { Internal } = change.object;
    const wasObserved = view.get('node', change.object.ID)?.Internal.MarkedDown?.ObservedAt !== undefined;
    if (wasObserved || Internal.MarkedDown?.ObservedAt === undefined) return change;
    const MarkedDown = { ...Internal.MarkedDown, ObservedAt: Internal.MarkedDown.ObservedAt - byMs };
    return { ...change, object: { ...change.object, Internal: { ...Internal, MarkedDown } } };
  });
}

/** Returns a plan that continues until the holds of some events have ended. */
function quietAfter(events: ScenarioEvent[]): Plan {
  const workload = { everyMs: 1_000_000, services: 0 };
  return { ...snapshotsPlan, name: 'quiet-after-release', faultPhaseMs: 300_000, workload, faults: [], events };
}

/** Leaves out one step of the planner. */
function planStepBug(name: string, description: string, step: string, events: ScenarioEvent[]): Bug {
  const planSteps: Seams['planSteps'] = (steps) => steps.filter((each) => each.name !== step);
  const plan = { ...quietAfter(events), name, faultPhaseMs: 70_000 };
  return { name, description, plan, seams: () => ({ planSteps }) };
}

interface HoldInput {
  readonly holders: readonly SnapshotHolder[];
}

/** Bugs in the handling of volume records and snapshots. */
export const dataBugs: readonly Bug[] = [
  {
    name: 'expiry-removes-full-links',
    description: 'an expiry also deletes the full links, on which the kept states build',
    plan: continuousPlan,
    seams: () => ({
      chainRepository: (restic) => ({
        ...restic,
        async listLinks(access, signal) {
          const listing = await restic.listLinks(access, signal);
          const fullIds = listing.links.flatMap(({ ID, parent }) => (parent === undefined ? ID : []));
          await restic.remove(access, fullIds, signal);
          return listing;
        },
      }),
    }),
  },
  {
    ...planStepBug(
      'existing-volume-ignored',
      'a plan does not record the volumes that the nodes already have',
      'adopt-existing-volumes',
      deploymentOverExistingVolume(),
    ),
    symptom: 'entries of bank_ledger1',
  },
  {
    ...planStepBug(
      'anonymous-volume-unnamed',
      'a plan leaves a volume anonymous',
      'name-anonymous-volumes',
      deploymentOverAnonymousVolume(),
    ),
    symptom: 'entries of its anonymous volume',
  },
  dataBug('record-ends-with-service', 'a volume record is deleted with its last claim', {
    loops: mapWrites((change) => {
      const isReleased = change.kind === 'put' && change.table === 'volumeRecord' && change.object.Claims.length === 0;
      return isReleased ? { kind: 'remove', table: 'volumeRecord', id: change.object.ID } : change;
    }),
  }),
  dataBug('volume-created-on-demand', 'a task does not tell its node which data it expects', {
    toAgent(message) {
      if (message.kind !== 'assignments') return message;
      const tasks = message.assignments.tasks.map(({ Volumes: _volumes, ...task }) => task);
      return { ...message, assignments: { ...message.assignments, tasks } };
    },
  }),
  {
    ...dataBug('successor-starts-early', "neither the leader nor the node waits for a removed service's task", {
      loops: mapWrites((change) => {
        const isRemoved = change.kind === 'put' && change.table === 'task' && change.object.DesiredState === 'remove';
        return isRemoved ? { kind: 'remove', table: 'task', id: change.object.ID } : change;
      }),
      toAgent(message) {
        if (message.kind !== 'assignments') return message;
        const tasks = message.assignments.tasks.map((task) => ({ ...task, Volumes: [] }));
        return { ...message, assignments: { ...message.assignments, tasks } };
      },
    }),
    seed: 5,
    symptom: 'two databases write',
  },
  {
    ...dataBug('prune-deletes-data', 'a node does not note that a volume is required', {
      volumeMark: (mark) => ({ ...mark, IsRequired: false }),
    }),
    symptom: 'a prune has deleted',
  },
  {
    ...dataBug('old-copy-stays-usable', 'a node does not note that its copy was superseded', {
      volumeMark: ({ IsSuperseded: _flag, ...mark }) => mark,
    }),
    symptom: 'its outdated copy',
  },
  {
    ...dataBug('backup-of-empty-volume', 'a deleted volume is backed up under the ID of the original', {
      sourceCheck: () => ({}),
    }),
    plan: {
      ...dataPlan,
      name: 'backup-after-deletion',
      faultPhaseMs: 45_000,
      workload: { everyMs: 20_000, services: 0 },
      faults: [],
      events: backupAfterDeletion,
    },
    symptom: 'but not its data',
  },
  {
    ...holdBug('release-without-holds', 'the leader lists no holders', (input) => ({ ...input, holders: [] })),
    plan: quietAfter(unresolvedFailure),
    seed: 3,
    symptom: 'which a release needs',
  },
  {
    ...holdBug('holds-never-end', 'the leader sends no empty list of holders', (input) =>
      input.holders.length === 0 ? undefined : input,
    ),
    plan: quietAfter(failedRelease({ kind: 'crash', node: 'leader', forMs: 2_000 }, 5_000)),
    symptom: 'is still held',
  },
  {
    ...dataBug('standby-confirmed-too-late', 'a sync counts from its end instead of from before its snapshots', {
      standbyTransport: (transport) => ({
        ...transport,
        commitStandby: (nodeId, request, signal) =>
          transport.commitStandby(nodeId, { ...request, confirmedAt: request.confirmedAt + 10_000 }, signal),
      }),
    }),
    plan: quietAfter(lifeOfStandby()),
    seed: 3,
    symptom: 'from before its confirmation',
  },
  {
    ...dataBug('standby-confirmed-without-stream', 'a changed volume counts as idle', {
      standbyTransport: (transport) => ({
        ...transport,
        takeForStandby: async (...request) =>
          (await transport.takeForStandby(...request)).map((taken) => ({ ...taken, id: taken.parentId ?? taken.id })),
      }),
    }),
    plan: quietAfter(lifeOfStandby()),
    seed: 3,
    symptom: 'from before its confirmation',
  },
  {
    ...dataBug('sync-without-ancestry', 'a sync does not ask the primary for a proof of its ancestry', {
      standbyTransport: (transport) => ({
        ...transport,
        takeForStandby: (nodeId, request, signal) =>
          transport.takeForStandby(nodeId, { ...request, copies: [] }, signal),
      }),
    }),
    plan: afterSetUp([
      ...returnWithOlderDisk,
      faultAfter(25_000, { kind: 'partition', node: 'worker2', forMs: 40_000 }),
    ]),
    seed: 3,
    symptom: 'was replaced by an older one',
  },
  {
    ...dataBug('start-after-forgotten-failover', 'a task starts without asking whether its standby has taken over', {
      jobs: withoutForeignChecks,
      standbyTransport: (transport) => ({ ...transport, check: async () => [] }),
    }),
    plan: afterSetUp(forgottenFailover('powerLoss')),
    symptom: 'has newer data',
  },
  {
    ...dataBug('older-disk-overwrites-standby', 'a primary with an older disk syncs without a proof of its ancestry', {
      standbyTransport: (transport) => ({
        ...transport,
        proveAncestry: async () => undefined,
        takeForStandby: (nodeId, request, signal) =>
          transport.takeForStandby(nodeId, { ...request, copies: [] }, signal),
      }),
    }),
    plan: panicPlan,
    seed: 15,
  },
  {
    ...dataBug(
      'restore-deletes-newer-copy',
      "a standby's copy is deleted, and not trashed, when its node gets other data",
      {
        snapshotStorage: (storage) => ({
          list: () => storage.list(),
          deleteIf: (...request) => storage.deleteIf(...request),
          async change(id, update) {
            const isTrashedStandbyCopy = (snapshot: LocalSnapshot) =>
              snapshot.isReceived === true && update(snapshot).trashedAt !== undefined;
            if (!(await storage.deleteIf(id, isTrashedStandbyCopy))) await storage.change(id, update);
          },
        }),
      },
    ),
    plan: panicPlan,
    symptom: 'has deleted its last copy',
  },
  {
    ...dataBug('redeploy-strands-standby', 'a volume loses its standby together with its last service', {
      loops: mapWrites((change) => {
        if (change.kind !== 'put' || change.table !== 'volumeRecord' || change.object.Claims.length > 0) return change;
        const { Standby: _standby, ...object } = change.object;
        return { ...change, object };
      }),
    }),
    plan: panicPlan,
    seed: 3,
    symptom: 'is stranded',
  },
  {
    ...dataBug('failover-before-lease-ends', 'a standby is promoted as soon as its primary is down', {
      loops: fencingEarlier(FENCING_DELAY_MS),
    }),
    plan: afterSetUp([lossOfPrimary('partition')]),
    seed: 3,
    symptom: 'while its task still runs',
  },
  {
    ...dataBug('fencing-delay-too-short', 'the fencing delay is 5 seconds too short for a slow kill', {
      loops: fencingEarlier(5_000),
    }),
    plan: lateKillDuringPartition(),
    symptom: 'while its task still runs',
  },
  {
    ...dataBug('restart-renews-lease', 'the end of a lease is stored on a clock that starts again with each process', {
      hostUptime: (uptimeMs) => {
        const startedAt = uptimeMs();
        return () => uptimeMs() - startedAt;
      },
    }),
    plan: scriptedOutage(restartsDuringPartition(QUIET_MS, 'primary')),
    symptom: 'while its task still runs',
  },
  {
    ...dataBug('revoked-lease-renewed', 'a renewal does not name the leases that the managers have revoked', {
      toAgent: (message) =>
        message.kind === 'heartbeatAck' && message.lease !== undefined
          ? { ...message, lease: { ...message.lease, revoked: [] } }
          : message,
    }),
    plan: deadDiskOfSlowDatabase(),
    symptom: 'while its task still runs',
  },
  {
    ...dataBug('grant-counts-unconfirmed', 'a granted lease counts as confirmed, although its node never got it', {
      toAgent: (message) => {
        if (message.kind !== 'assignments') return message;
        const tasks = message.assignments.tasks.map(({ LeaseGrant: _grant, ...task }) => task);
        return { ...message, assignments: { ...message.assignments, tasks } };
      },
      loops: (loops) => loops.map((loop) => (loop.name === 'leases' ? confirmingOwnGrants(loop) : loop)),
    }),
    plan: scriptedOutage(
      [{ atMs: QUIET_MS, fault: { kind: 'partition', node: 'primary', forMs: OUTAGE_MS } }],
      deploymentBeforeThirdManager,
    ),
    symptom: 'while its task still runs',
  },
  {
    ...dataBug('dead-pool-unreported', 'the managers do not learn that the pool of a node is dead', {
      toManager: (message) => {
        if (message.kind !== 'description') return message;
        const { PoolHealth: _health, ...Internal } = message.description.Internal ?? {};
        return { ...message, description: { ...message.description, Internal } };
      },
    }),
    plan: scriptedOutage([{ atMs: QUIET_MS, fault: { kind: 'poolReadOnly', node: 'primary', forMs: OUTAGE_MS } }]),
    symptom: 'has not failed over',
  },
  {
    ...dataBug('failover-of-live-host', 'a host whose daemon hangs counts as dead', { hostProbe: () => 'silent' }),
    plan: afterSetUp([lossOfPrimary('pause')]),
    seed: 3,
    symptom: 'while its task still runs',
  },
  {
    ...copyBug('failover-to-old-copy', 'a copy counts as younger than it is', (entry) => ({
      ...entry,
      confirmedAt: entry.confirmedAt + 70_000,
    })),
    plan: afterSetUp(lossWithOldCopy),
    seed: 3,
    symptom: 'has lost entries from before',
  },
  {
    ...copyBug('failover-undoes-restore', 'a copy counts as one of the next generation', (entry) => ({
      ...entry,
      generation: entry.generation + 1,
    })),
    plan: afterSetUp(lossAfterRestore),
    seed: 3,
    symptom: 'has undone a restore',
  },
];
