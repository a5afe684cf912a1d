import { withTimeout } from '../../../base/index.ts';
import type { DataReplica, MoveInfo, MovePlanInfo, MoveRequest } from '../../../contract/index.ts';
import {
  controlError,
  moveCancellation,
  moveCreation,
  nameOfReplica,
  planMove,
  replicasWithDataOn,
  visibleView,
} from '../../../control/index.ts';
import { nameOf, newId, type VolumeMove } from '../../../model/index.ts';
import { subjectName, visibleMoves } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import { authorizeMove } from '../../access/backup-rules.ts';
import { denied, invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';

const NODE_TIMEOUT_MS = 30_000;

export function moveHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  return {
    'GET /nodes/{id}/data-replicas': async (exchange) =>
      json(dataReplicas(await consistentView(swarm, exchange.signal), exchange)),
    'GET /moves': async ({ signal, identity }) =>
      json(visibleMoves(await consistentView(swarm, signal), identity?.permissions).map(describeMove)),
    'POST /moves': (exchange, body) => startMove(ports, exchange, body),
    'GET /moves/{id}': async (exchange) =>
      json(describeMove(findMove(await consistentView(swarm, exchange.signal), exchange))),
    'POST /moves/{id}/cancel': async (exchange) => {
      await commit(swarm, exchange.signal, 'the move', (view, now) => {
        const move = findMove(view, exchange);
        exchange.subject = { id: move.ID, name: subjectName(move.Spec) };
        if (exchange.identity?.permissions.operates(move.Spec.Stack) === false)
          throw denied('canceling a move requires the operator role for its stack');
        return moveCancellation(view, move, now);
      });
      return json(describeMove(findMove(await consistentView(swarm, exchange.signal), exchange)));
    },
  } satisfies Handlers;
}

function dataReplicas(view: View, exchange: Exchange): DataReplica[] {
  const node = findObject(view, 'node', exchange.param('id'));
  return replicasWithDataOn(visibleView(view, exchange.identity?.permissions), node)
    .map((replica) => ({
      Name: nameOfReplica(replica),
      ServiceID: replica.service.ID,
      Slot: replica.slot ?? 0,
      Volumes: replica.volumes,
    }))
    .sort((a, b) => a.Name.localeCompare(b.Name, 'en', { numeric: true }));
}

async function startMove(ports: ApiPorts, exchange: Exchange, request: MoveRequest) {
  const { swarm, clock } = ports;
  const { signal } = exchange;
  const permissions = exchange.identity?.permissions;
  const ID = newId(ports.random);
  const decide = (view: View, now: number) => {
    const service = findObject(visibleView(view, permissions), 'service', request.Service);
    const target = findObject(view, 'node', request.Node);
    const plan = authorizeMove(view, permissions, planMove(view, { service, slot: request.Slot, target }));
    return { ...plan, creation: moveCreation(view, ID, plan, now) };
  };

  // A dry run fails for the same reasons as the move would.
  const { spec, replicas, warnings } = decide(await consistentView(swarm, signal), 0);
  exchange.subject = { id: request.DryRun ? undefined : ID, name: subjectName(spec) };
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `listing the volumes of ${spec.Target.Hostname}`, signal };
  const existing = await withTimeout(clock, deadline, (inner) =>
    requireVolumes(ports).listVolumes(spec.Target.NodeID, false, inner),
  );
  const Volumes = spec.Volumes.map(({ Name }) => ({ Name, Exists: existing.some((volume) => volume.Name === Name) }));
  const plan: MovePlanInfo = {
    Source: spec.Source.Hostname,
    Target: spec.Target.Hostname,
    Volumes,
    Replicas: replicas.map(nameOfReplica),
    Services: [...new Set(replicas.map(({ service }) => nameOf('service', service)))],
    Warnings: [...warnings],
    NeedsConfirmation: replicas.length > 1 || warnings.length > 0 || Volumes.some(({ Exists }) => Exists),
  };
  if (request.DryRun) return json(plan);
  if (plan.NeedsConfirmation && !request.Confirmed)
    throw invalid('the move replaces a volume, stops other replicas or has warnings, so it must be confirmed');
  await commit(swarm, signal, 'the move', (view, now) => decide(view, now).creation);
  return json({ ID, ...plan });
}

function findMove(view: View, exchange: Exchange): VolumeMove {
  const id = exchange.param('id');
  const move = view.get('volumeMove', id);
  if (move === undefined || exchange.identity?.permissions.views(move.Spec.Stack) === false)
    throw controlError('object-not-found', { object: 'move', id });
  return move;
}

function describeMove({ ID, CreatedAt, Spec, Status }: VolumeMove): MoveInfo {
  const { Phase, StoppedAt, FinishedAt, ResumedAt = FinishedAt } = Status;
  const hasDowntime = Phase === 'complete' && StoppedAt !== undefined && ResumedAt !== undefined;
  return {
    ID,
    CreatedAt,
    Replica: Spec.Replica,
    ...(Spec.Stack !== undefined && { Stack: Spec.Stack }),
    Source: Spec.Source.Hostname,
    Target: Spec.Target.Hostname,
    Volumes: Spec.Volumes.map(({ Name }) => Name),
    Phase,
    ...(Status.Error !== undefined && { Error: Status.Error }),
    SentBytes: Status.SentBytes ?? 0,
    TotalBytes: Status.TotalBytes ?? 0,
    KeptVolumes: [...(Status.KeptVolumes ?? [])],
    ...(hasDowntime && { StoppedMs: Math.round(ResumedAt - StoppedAt) }),
  };
}
