import { type ReactNode, useState } from 'react';
import { Link } from 'wouter';
import { describeSource } from '../../src/contract/wording/stacks.ts';
import { describeOperationStep } from '../../src/contract/wording/volumes.ts';
import { isSetAside, OPERATION_NOUNS } from '../../src/model/wording/index.ts';
import { Action } from '../components/action.tsx';
import { Badge, Card, Loading, useParam } from '../components/basics.tsx';
import { Restore } from '../components/data-actions.tsx';
import { Field, Select } from '../components/fields.tsx';
import { CancelOperation, phases } from '../components/moves.tsx';
import { Notices } from '../components/plan.tsx';
import { useApi, v1 } from '../data/api.ts';
import { useStatus } from '../data/cluster.ts';
import { bytes, clock, dateTime, number, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { revisionState, stackHref, useStacks } from '../data/stacks.ts';
import type { State, Tone } from '../data/states.ts';
import type {
  BackupSnapshot,
  HistoryEntry,
  RevisionInfo,
  VolumeOperationInfo,
  VolumeRecordInfo,
} from '../data/types.ts';
import { dumpTargetsOf, isSnapshotOf, LOCAL_SNAPSHOTS, OPERATIONS, siblingsOf, VOLUMES_MS } from '../data/volumes.ts';

const PAGE_ENTRIES = 30;
/** The API returns no more than this. */
const MAX_FAILOVERS = 1_000;
/** Listing the local snapshots queries every node that has some. */
const SNAPSHOTS_MS = 30_000;

const kinds = {
  '': 'Everything',
  snapshot: 'Snapshots',
  backup: 'Backups',
  release: 'Releases',
  operation: 'Failovers, moves and restores',
};

const reasons: Record<NonNullable<BackupSnapshot['Local']>['Reason'], string> = {
  superseded: 'The data that a failover or a move left behind',
  automatic: 'Automatic',
  manual: 'Taken on request',
  release: 'Taken for a release',
  'before-restore': 'The data that a restore replaced',
  removed: 'A removed volume',
  replaced: 'The data that an operation replaced',
};

interface Entry {
  readonly id: string;
  readonly time: string;
  readonly kind: keyof typeof kinds;
  readonly tone: Tone;
  readonly title: ReactNode;
  /** It is shown unless all went well. */
  readonly state?: State;
  readonly details: string;
  readonly action?: ReactNode;
}

type VolumeProps = { record: VolumeRecordInfo; records: readonly VolumeRecordInfo[] };

/** The snapshots, backups, releases and operations of a volume, newest first. */
export function VolumeTimeline(props: VolumeProps) {
  const { entries, gaps, isLoading } = useEntries(props);
  const [kind, setKind] = useParam('kind');
  const [until, setUntil] = useState('');
  const [limit, setLimit] = useState(PAGE_ENTRIES);
  const matching = entries
    .filter(
      (entry) => (kind === '' || entry.kind === kind) && (until === '' || Date.parse(entry.time) <= Date.parse(until)),
    )
    .sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  const days = Map.groupBy(matching.slice(0, limit), ({ time }) => dateTime(time).slice(0, 10));
  return (
    <Card title="Timeline" aside="Newest first, in local time">
      <div className="fields filters">
        <Select label="Show" options={kinds} value={kind} onChange={setKind} />
        <Field label="Before" type="datetime-local" value={until} onChange={setUntil} />
      </div>
      <Notices tone="warn" texts={gaps} />
      {Array.from(days, ([day, ofDay]) => (
        <div key={day} className="timeline">
          <h3>{day}</h3>
          <ol>
            {ofDay.map((entry) => (
              <Row key={entry.id} entry={entry} />
            ))}
          </ol>
        </div>
      ))}
      {isLoading ? <Loading /> : days.size === 0 && <p className="empty">No entries match.</p>}
      {matching.length > limit && (
        <button type="button" onClick={() => setLimit(2 * limit)}>
          Show more ({number(matching.length - limit)} older)
        </button>
      )}
      <small>
        Snapshots need the label ruche.volume.snapshots or a standby. Failovers are listed for 30 days, and moves and
        restores for one.
      </small>
    </Card>
  );
}

function Row({ entry: { time, tone, title, state, details, action } }: { entry: Entry }) {
  return (
    <li className={tone}>
      <time className="muted" dateTime={time} title={time}>
        {clock(time)}
      </time>
      <div className="row spread unbroken top">
        <div>
          <strong>{title}</strong> {state && state.tone !== 'good' && <Badge {...state} />}
          <small className="details">{details}</small>
        </div>
        {action}
      </div>
    </li>
  );
}

/** Each source loads and fails by itself, so that local snapshots stay usable without the repository. `gaps` says what is missing. */
function useEntries({ record, records }: VolumeProps) {
  const { Name, Stack = '', Generation, LastBackup } = record;
  const mayRestore = !denial.operate(record.Stack);
  const clusterId = useStatus().data?.ClusterID;
  const latest = useStacks().data?.find((stack) => stack.Name === Stack)?.Latest;
  const local = useApi(LOCAL_SNAPSHOTS, { enabled: mayRestore, everyMs: SNAPSHOTS_MS, version: Generation });
  const saved = useApi(v1('GET /snapshots'), { enabled: mayRestore, version: LastBackup?.Time ?? 'none' });
  const stack = useApi(v1('GET /stacks/{name}', { name: Stack }), {
    enabled: latest !== undefined,
    version: `${latest?.Number} ${latest?.State}`,
  });
  const operations = useApi(OPERATIONS, { everyMs: VOLUMES_MS });
  const history = useApi(v1('GET /history', { query: { kind: 'failover', limit: MAX_FAILOVERS } }));
  // An operation has more details than its entry in the history, but it is kept only for a day.
  const pastFailovers = (history.data?.Entries ?? []).filter(
    ({ Volumes, OperationID }) => Volumes?.includes(Name) && !operations.data?.some(({ ID }) => ID === OperationID),
  );

  // Another cluster can share the repository, and have a volume of the same name.
  const snapshots = [
    ...(local.data?.Snapshots ?? []),
    ...(saved.data ?? []).filter(({ ClusterID }) => ClusterID === clusterId),
  ];
  const restoreAction = (snapshot: BackupSnapshot) => (
    <Action
      label="Restore"
      subject={isSetAside(snapshot) ? `${Name} from the trash` : `${Name} to ${dateTime(snapshot.Time)}`}
      denied={undefined}
      outlivesButton
    >
      <Restore
        volume={Name}
        snapshot={snapshot}
        siblings={siblingsOf(record, snapshot, records, snapshots)}
        dumpTargets={dumpTargetsOf(record, snapshot, records)}
      />
    </Action>
  );
  const entries: Entry[] = [
    ...snapshots
      .filter((snapshot) => isSnapshotOf(record, snapshot, records))
      .map((snapshot) => ({ ...entryOfSnapshot(snapshot), action: restoreAction(snapshot) })),
    ...(stack.data?.History ?? []).map((revision) => entryOfRevision(Stack, revision)),
    ...(operations.data ?? []).filter(({ Volumes }) => Volumes.includes(Name)).map(entryOfOperation),
    ...pastFailovers.map(entryOfPastFailover),
  ];
  const sources = Object.entries({ snapshots: local, backups: saved, releases: stack, operations, failovers: history });
  const gaps = [
    ...(mayRestore ? [] : ['Only operators of the stack see its snapshots and backups.']),
    ...sources.flatMap(([what, { error }]) => (error ? `The ${what} cannot be listed: ${error.message}` : [])),
    ...(local.data?.Missing ?? []).map(
      ({ Hostname, Reason }) => `The snapshots on ${Hostname} are not listed: ${Reason}`,
    ),
  ];
  return { entries, gaps, isLoading: sources.some(([, { isLoading }]) => isLoading) };
}

function entryOfSnapshot({ ID, Time, Kind, Hostname, SizeBytes, Local }: BackupSnapshot): Entry {
  const common = { id: `${ID} ${Hostname}`, time: Time };
  const titleOf = (noun: string) => (
    <>
      {noun} <code className="muted">{ID.slice(0, 8)}</code>
    </>
  );
  if (Local === undefined) {
    const details = `${Kind === 'dump' ? 'A dump' : 'Files'} from ${Hostname}, ${bytes(SizeBytes)} in the repository`;
    return { ...common, kind: 'backup', tone: 'good', title: titleOf('Backup'), details };
  }
  const until = dateTime(Local.UnchangedUntil);
  const origin = Local.IsStandbyCopy ? 'The copy of a standby' : reasons[Local.Reason];
  const place = Local.TrashedAt === undefined ? 'on' : 'in the trash of';
  const period = until === dateTime(Time) ? '' : `, unchanged until ${until}`;
  return {
    ...common,
    kind: 'snapshot',
    tone: 'idle',
    title: titleOf('Snapshot'),
    details: `${origin}, ${place} ${Hostname}${period}`,
  };
}

function entryOfRevision(stack: string, revision: RevisionInfo): Entry {
  return {
    id: `revision ${revision.Number}`,
    time: revision.CreatedAt,
    kind: 'release',
    tone: 'busy',
    title: (
      <Link className="name" href={`${stackHref(stack)}/deployments`}>
        Release of revision {revision.Number}
      </Link>
    ),
    state: revisionState(revision),
    details: revision.Source ? describeSource(revision.Source) : '',
  };
}

function entryOfOperation(operation: VolumeOperationInfo): Entry {
  const { ID, CreatedAt, Kind, Phase, Source, Target, WritesMissingSince } = operation;
  const sentences = [
    `From ${Source} to ${Target}.`,
    WritesMissingSince && `The writes after ${dateTime(WritesMissingSince)} are missing.`,
    describeOperationStep(operation) ?? sentence(operation.Error ?? ''),
  ];
  return {
    id: ID,
    time: CreatedAt,
    kind: 'operation',
    tone: Phase === 'failed' ? 'bad' : 'warn',
    title: sentence(OPERATION_NOUNS[Kind]),
    state: phases[Phase],
    details: sentences.filter(Boolean).join(' '),
    action: <CancelOperation operation={operation} />,
  };
}

function entryOfPastFailover({ ID, Time, Message }: HistoryEntry): Entry {
  return { id: ID, time: Time, kind: 'operation', tone: 'warn', title: 'Failover', details: `${sentence(Message)}.` };
}
