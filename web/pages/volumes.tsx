import { useQuery } from '@tanstack/react-query';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { TRASH_VOLUME_PREFIX } from '../../src/model/volume/trash.ts';
import { Action, Confirm } from '../components/action.tsx';
import { BackupProblems, Backups, lastBackupOf, useBackups } from '../components/backups.tsx';
import {
  Ago,
  Blank,
  Card,
  DeployLink,
  Loading,
  Notice,
  Page,
  Search,
  Table,
  useMatcher,
  useParam,
} from '../components/basics.tsx';
import { Icon } from '../components/icon.tsx';
import { VolumeOperations } from '../components/moves.tsx';
import { NodeLink, UsedBy } from '../components/objects.tsx';
import { VolumeLink } from '../components/protection.tsx';
import { Trash } from '../components/trash.tsx';
import { get, messageOf, refresh, remove, send, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { byName, count, sentence } from '../data/format.ts';
import { denial, permissions } from '../data/session.ts';
import { useSpecs } from '../data/specs.ts';
import { isActive } from '../data/states.ts';
import type { NodeSummary, Service, TaskSummary, VolumeRecordInfo } from '../data/types.ts';
import { RECORDS, refreshVolumes } from '../data/volumes.ts';

/** Each node lists its own volumes, so a larger cluster is shown one node at a time. */
const MAX_NODES = 48;
/** This leaves some of the browser's six connections for other requests. */
const PARALLELISM = 3;
const NODE_TIMEOUT_MS = 10_000;
const REFRESH_MS = 15_000;
const ANONYMOUS = /^([0-9a-f]{12})[0-9a-f]{52}$/;

interface Volume {
  readonly Name: string;
  readonly Driver: string;
  readonly CreatedAt?: string;
}
interface Row extends Volume {
  readonly ID: string;
  readonly node: Pick<NodeSummary, 'ID' | 'Name'>;
  /** Whether a container has the volume. That container may have stopped. */
  readonly isAttached: boolean;
  readonly record?: VolumeRecordInfo;
}

async function readNode(node: NodeSummary, signal: AbortSignal): Promise<Row[]> {
  if (node.State === 'down') throw new Error('the node is down');
  const list = async (filters: object) => {
    const query = new URLSearchParams({ node: node.ID, filters: JSON.stringify(filters) });
    const { Volumes } = await get<{ Volumes: Volume[] | null }>(`/volumes?${query}`, signal);
    // The trash has its own list.
    return (Volumes ?? []).filter(({ Name }) => !Name.startsWith(TRASH_VOLUME_PREFIX));
  };
  const volumes = await list({});
  const unused = new Set((volumes.length > 0 ? await list({ dangling: ['true'] }) : []).map(({ Name }) => Name));
  return volumes.map((volume) => ({
    ...volume,
    ID: `${node.ID}/${volume.Name}`,
    node,
    isAttached: !unused.has(volume.Name),
  }));
}

async function readNodes(nodes: readonly NodeSummary[], signal: AbortSignal) {
  const volumes: Row[] = [];
  const missing: { Name: string; reason: string }[] = [];
  const queue = nodes.values();
  const work = async () => {
    for (const node of queue)
      await readNode(node, AbortSignal.any([signal, AbortSignal.timeout(NODE_TIMEOUT_MS)])).then(
        (rows) => volumes.push(...rows),
        (error: unknown) => missing.push({ Name: node.Name, reason: messageOf(error) }),
      );
  };
  await Promise.all(Array.from({ length: PARALLELISM }, work));
  return { volumes, missing: missing.sort(byName) };
}

/** Adds the cluster's records. They also cover what no node lists: host paths, lost volumes, and the data on nodes that are down. */
function withRecords(volumes: readonly Row[], records: readonly VolumeRecordInfo[]): Row[] {
  const rows = new Map(volumes.map((volume) => [volume.ID, volume]));
  for (const record of records) {
    const { Name, NodeID, Hostname, CreatedAt } = record;
    const ID = `${NodeID}/${Name}`;
    const Driver = Name.startsWith('/') ? 'host path' : 'local';
    const row = rows.get(ID) ?? {
      ID,
      Name,
      Driver,
      CreatedAt,
      node: { ID: NodeID, Name: Hostname },
      isAttached: false,
    };
    rows.set(ID, { ...row, record });
  }
  const rank = ({ Name }: Row) => Number(ANONYMOUS.test(Name));
  return [...rows.values()].sort((a, b) => rank(a) - rank(b) || byName(a, b) || byName(a.node, b.node));
}

/** Reports whether a task mounts a volume. It expands the placeholders that are common in volume names. */
function mounts({ ID, Spec }: Service, task: TaskSummary, { Name, node }: Row): boolean {
  const values: Record<string, unknown> = {
    'Service.ID': ID,
    'Service.Name': Spec.Name,
    'Node.ID': node.ID,
    'Node.Hostname': node.Name,
    'Task.ID': task.ID,
    'Task.Slot': task.Slot || node.ID,
    'Task.Name': `${Spec.Name}.${task.Slot || node.ID}.${task.ID}`,
  };
  return (Spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).some(
    ({ Type, Source }) =>
      Type === 'volume' && Source?.replace(/\{\{ *\.([\w.]+) *\}\}/g, (_, key) => String(values[key])) === Name,
  );
}

export function Volumes() {
  const { nodes, nodeById, tasksByNode } = useCluster();
  const specs = useSpecs();
  const backups = useBackups().data ?? [];
  const matches = useMatcher();
  const [nodeId, setNodeId] = useParam('node');
  const only = nodeById.get(nodeId) ?? (nodes.length > MAX_NODES ? nodes[0] : undefined);
  const { data } = useQuery({
    queryKey: ['/volumes', only?.ID],
    queryFn: ({ signal }) => readNodes(only ? [only] : nodes, signal),
    refetchInterval: REFRESH_MS,
  });
  const records = useApi(RECORDS, { everyMs: REFRESH_MS });
  const visibleRecords = records.data?.filter(({ NodeID }) => only === undefined || NodeID === only.ID) ?? [];
  const volumes = withRecords(data?.volumes ?? [], visibleRecords);
  const rows = volumes.filter(({ Name, node }) => [Name, node.Name].some(matches));
  const services = new Map<string, Service>(specs.data?.map((service) => [service.ID, service]));
  const serviceByName = new Map(specs.data?.map((service) => [service.Spec.Name, service]));
  const claimantsOf = ({ record }: Row) =>
    record?.Replicas.flatMap((replica) => serviceByName.get(replica.replace(/\.\w+$/, '')) ?? []) ?? [];
  const usersOf = (volume: Row) =>
    (tasksByNode.get(volume.node.ID) ?? []).filter(isActive).flatMap((task) => {
      const service = services.get(task.ServiceID);
      return service && mounts(service, task, volume) ? [service] : [];
    });
  return (
    <Page
      title="Volumes"
      about="A local volume keeps its data on one node. Open one to back it up or to restore it."
      actions={
        <>
          <Search label="Filter volumes" />
          <select aria-label="Node" value={only?.ID ?? ''} onChange={(event) => setNodeId(event.target.value)}>
            {nodes.length <= MAX_NODES && <option value="">All nodes</option>}
            {nodes.map(({ ID, Name }) => (
              <option key={ID} value={ID}>
                {Name}
              </option>
            ))}
          </select>
        </>
      }
    >
      {visibleRecords.map(
        ({ ID, Problem }) =>
          Problem && (
            <Notice key={ID} tone="bad">
              {Problem.replace(/^./, (first) => first.toUpperCase())}
            </Notice>
          ),
      )}
      <BackupProblems />
      {data?.missing[0] && (
        <Notice tone="warn">
          Only the recorded volumes of these nodes are shown: {data.missing.map(({ Name }) => Name).join(', ')}.{' '}
          {data.missing.length > 1 ? 'Select a node to see why.' : sentence(data.missing[0].reason)}
        </Notice>
      )}
      {!data || !specs.data || !records.data ? (
        <Loading error={specs.error ?? records.error} />
      ) : volumes.length + data.missing.length === 0 ? (
        <Blank
          icon="volume"
          title={only ? `No volumes on ${only.Name}` : 'No volumes yet'}
          command={`${COMMAND.dockerServiceCreate} --name cache --mount src=data,dst=/data redis`}
        >
          A node creates a volume when a task first mounts it.
          <DeployLink />
        </Blank>
      ) : (
        <Card title={count(rows.length, 'volume') + (only ? ` on ${only.Name}` : '')}>
          <Table
            rows={rows}
            empty="No volumes match."
            columns={{
              Name: ({ Name, record }) =>
                record ? (
                  <VolumeLink volume={record} />
                ) : (
                  <span className="name" title={Name}>
                    <Icon name="volume" />
                    {Name.replace(ANONYMOUS, '$1…')}
                  </span>
                ),
              Node: ({ node }) => (nodeById.has(node.ID) ? <NodeLink id={node.ID} /> : `${node.Name} (removed)`),
              'Used by': (volume) => (
                <UsedBy
                  services={[...new Set([...usersOf(volume), ...claimantsOf(volume)])]}
                  otherwise={volume.isAttached ? 'A running or stopped container' : 'Unused'}
                />
              ),
              Data: ({ record }) => describeData(record),
              Driver: ({ Driver }) => Driver,
              Created: ({ CreatedAt }) => CreatedAt && <Ago time={CreatedAt} />,
              'Last backup': ({ Name, node, record }) => {
                const time = record ? record.LastBackup?.Time : lastBackupOf(backups, node.ID, Name);
                return time === undefined ? '–' : <Ago time={time} />;
              },
              Actions: (volume) =>
                volume.record ? <RemoveRecord record={volume.record} /> : <RemoveVolume volume={volume} />,
            }}
          />
        </Card>
      )}
      {permissions().operatesAnyStack && <Trash />}
      <VolumeOperations />
      {(backups.length > 0 || rows.length > 0) && <Backups />}
    </Page>
  );
}

function describeData(record: VolumeRecordInfo | undefined): string {
  if (record === undefined) return 'Not tracked';
  if (record.Problem !== undefined) return 'Needs attention';
  return record.IsRequired ? 'Required' : 'Tracked';
}

/** A volume that was deleted only in its engine would count as lost. */
function RemoveRecord({ record }: { record: VolumeRecordInfo }) {
  const { Name, Hostname, Stack, Replicas } = record;
  const denied = denial.operate(Stack) ?? (Replicas.length > 0 ? `It has the data of ${Replicas[0]}.` : undefined);
  return (
    <Action label="Remove" subject={`${Name} on ${Hostname}`} kind="quiet" denied={denied}>
      <ConfirmRemoval record={record} />
    </Action>
  );
}

function ConfirmRemoval({ record: { ID, Name, NodeID, Hostname } }: { record: VolumeRecordInfo }) {
  const submit = (Plan?: string) => send(v1('POST /volume-records/remove', { body: { Name, Node: NodeID, Plan } }));
  const { data: plan, error } = useQuery({ queryKey: ['volume removal plan', ID], queryFn: () => submit(), gcTime: 0 });
  if (plan === undefined) return <Loading error={error} />;
  return (
    <Confirm
      verb="Remove"
      typedName={Name}
      command={commandLine(COMMAND.volumeRm, Name, '--node', Hostname)}
      run={() => submit(plan.Fingerprint).then(refresh('/volumes')).then(refreshVolumes)}
    >
      {plan.Steps.join(' ')}
    </Confirm>
  );
}

function RemoveVolume({ volume: { Name, node, isAttached } }: { volume: Row }) {
  return (
    <Action
      label="Remove"
      subject={`${Name} on ${node.Name}`}
      kind="quiet"
      denied={denial.privilege('containers') ?? (isAttached ? 'A container still uses it.' : undefined)}
    >
      <Confirm
        verb="Remove"
        typedName={Name.replace(ANONYMOUS, '$1')}
        command={commandLine(COMMAND.dockerVolumeRm, Name)}
        run={() => remove(`/volumes/${encodeURIComponent(Name)}?node=${node.ID}`).then(refresh('/volumes'))}
      >
        This deletes the volume with all its data. It cannot be undone. The equivalent command must run on {node.Name}.
      </Confirm>
    </Action>
  );
}
