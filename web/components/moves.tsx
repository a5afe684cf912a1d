import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { bytes, quote, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { State } from '../data/states.ts';
import type { DataReplica, MovePlanInfo, MoveRequest, NodeSummary, VolumeOperationInfo } from '../data/types.ts';
import { Ago, Badge, Card, Command, Failure, Notice, Table } from './basics.tsx';
import { Select } from './fields.tsx';

const OPERATIONS = v1('GET /volume-operations');
const ACTIVE_REFRESH_MS = 1_000;
const REFRESH_MS = 5_000;

const phases: Readonly<Record<VolumeOperationInfo['Phase'], State>> = {
  staging: { tone: 'busy', label: 'Copying' },
  stopping: { tone: 'busy', label: 'Stopping' },
  finishing: { tone: 'busy', label: 'Verifying' },
  swapping: { tone: 'busy', label: 'Renaming' },
  initializing: { tone: 'busy', label: 'Initializing' },
  loading: { tone: 'busy', label: 'Loading' },
  restarting: { tone: 'busy', label: 'Restarting' },
  resuming: { tone: 'busy', label: 'Restarting' },
  reverting: { tone: 'warn', label: 'Reverting' },
  starting: { tone: 'busy', label: 'Starting' },
  complete: { tone: 'good', label: 'Complete' },
  failed: { tone: 'bad', label: 'Failed' },
};

const nouns = {
  node: 'move',
  standby: 'failover',
  snapshot: 'restore',
  'local-snapshot': 'restore',
  dump: 'restore',
  upload: 'import',
  conversion: 'conversion',
};

const hasEnded = ({ Phase }: VolumeOperationInfo) => Phase === 'complete' || Phase === 'failed';
const isCancelable = (move: VolumeOperationInfo) => !hasEnded(move) && move.Phase !== 'starting';

function OperationTable({ operations }: { operations: VolumeOperationInfo[] }) {
  const cancel = useMutation({
    mutationFn: (id: string) => send(v1('POST /volume-operations/{id}/cancel', { id })),
    onSuccess: refresh(OPERATIONS),
  });
  const detailsOf = ({ Error: problem, ProgressBytes, TotalBytes }: VolumeOperationInfo) => {
    if (problem !== undefined) return sentence(problem);
    return ProgressBytes > 0 ? `Sent ${bytes(ProgressBytes)} of about ${bytes(TotalBytes)}.` : '';
  };
  return (
    <>
      <Table
        rows={operations.toReversed()}
        empty="No data was moved, restored or imported."
        columns={{
          Operation: ({ Kind, Replica, Volumes }) => `${nouns[Kind]} of ${Replica ?? Volumes.join(', ')}`,
          Data: ({ Source, Target }) => `${Source} to ${Target}`,
          Started: ({ CreatedAt }) => <Ago time={CreatedAt} />,
          State: ({ Phase }) => <Badge {...phases[Phase]} />,
          Details: (operation) => <span className="muted">{detailsOf(operation)}</span>,
          Actions: (operation) =>
            isCancelable(operation) &&
            denial.operate(operation.Stack) === undefined && (
              <button type="button" className="quiet" onClick={() => cancel.mutate(operation.ID)}>
                Cancel the {nouns[operation.Kind]}
              </button>
            ),
        }}
      />
      <Failure error={cancel.error} />
    </>
  );
}

/** The moves, restores and imports of the last day. It renders nothing if there are none. */
export function VolumeOperations() {
  const { data = [] } = useApi(OPERATIONS, { everyMs: REFRESH_MS });
  if (data.length === 0) return null;
  return (
    <Card title="Moves, restores and imports">
      <OperationTable operations={data} />
    </Card>
  );
}

/** Offers to move the data that a drain would leave behind. */
export function MoveOffer({ node }: { node: NodeSummary }) {
  const { data: all } = useApi(OPERATIONS, { everyMs: ACTIVE_REFRESH_MS });
  // The moves that had ended before the dialog was opened are on the page of the volumes.
  const [earlier, setEarlier] = useState<readonly string[]>();
  if (all !== undefined && earlier === undefined) setEarlier(all.filter(hasEnded).map(({ ID }) => ID));
  const moves = (all ?? []).filter(
    ({ ID, Kind, Source }) => Kind === 'node' && Source === node.Name && !earlier?.includes(ID),
  );
  const { data: replicas = [], error } = useApi(v1('GET /nodes/{id}/data-replicas', { id: node.ID }), {
    everyMs: REFRESH_MS,
    version: moves.map(({ Phase }) => Phase).join(),
  });
  const isMoving = ({ Name }: DataReplica) => moves.some((move) => move.Replica === Name && isCancelable(move));
  const remaining = replicas.filter((replica) => !isMoving(replica));
  if (replicas.length + moves.length === 0) return <Failure error={error} />;
  return (
    <div className="stack">
      {replicas.length > 0 && (
        <Notice tone="warn">
          A drain leaves the data of {replicas.map(({ Name }) => Name).join(', ')} on this node. Move it first.
        </Notice>
      )}
      {remaining.length > 0 && <MoveForm source={node} replicas={remaining} />}
      {moves.length > 0 && <OperationTable operations={moves} />}
      <h3>Effect of the drain</h3>
    </div>
  );
}

function MoveForm({ source, replicas }: { source: NodeSummary; replicas: readonly DataReplica[] }) {
  const targets = useCluster().nodes.filter(
    ({ ID, State: state, Availability }) => ID !== source.ID && state === 'ready' && Availability === 'active',
  );
  const [replicaName, setReplicaName] = useState('');
  const [targetId, setTargetId] = useState('');
  const start = useMutation({
    mutationFn: (request: MoveRequest) => send(v1('POST /volume-operations/move', { body: request })),
    onSuccess: refresh(OPERATIONS),
  });
  const replica = replicas.find(({ Name }) => Name === replicaName) ?? replicas[0];
  const target = targets.find(({ ID }) => ID === targetId) ?? targets[0];
  if (replica === undefined || target === undefined) return <p className="muted">No other node can take the data.</p>;
  const request = { Service: replica.ServiceID, Slot: replica.Slot, Node: target.ID };
  const { Service, Slot, Node, DryRun } = start.variables ?? {};
  const isPlanned = DryRun === true && Service === request.Service && Slot === request.Slot && Node === request.Node;
  const plan = isPlanned ? start.data : undefined;
  return (
    <>
      <div className="row">
        <Select
          label="Replica"
          value={replica.Name}
          options={Object.fromEntries(replicas.map(({ Name }) => [Name, Name]))}
          onChange={setReplicaName}
        />
        <Select
          label="Target node"
          value={target.ID}
          options={Object.fromEntries(targets.map(({ ID, Name }) => [ID, Name]))}
          onChange={setTargetId}
        />
      </div>
      {plan && <Plan plan={plan} />}
      <Command text={`ruche volume move ${quote(replica.Name)} ${quote(target.Name)}`} />
      <div className="row">
        <button
          type="button"
          className={plan && 'primary'}
          disabled={start.isPending}
          onClick={() => start.mutate(plan ? { ...request, Confirmed: true } : { ...request, DryRun: true })}
        >
          {plan ? 'Move the data' : 'Plan the move'}
        </button>
        <Failure error={start.error} />
      </div>
    </>
  );
}

function Plan({ plan: { Volumes, Replicas, Target, Warnings } }: { plan: MovePlanInfo }) {
  const replaced = Volumes.filter(({ Exists }) => Exists).map(
    ({ Name }) => `${Target} already has a volume ${Name}, whose data is kept under another name`,
  );
  return (
    <>
      <p>
        This copies {Volumes.map(({ Name }) => Name).join(', ')} to {Target}, stops {Replicas.join(', ')} for the last
        changes, and starts the tasks there.
      </p>
      {[...replaced, ...Warnings].map((text) => (
        <Notice key={text} tone="warn">
          Note that {text}.
        </Notice>
      ))}
    </>
  );
}
