import { commandOf } from '../../src/commands/render.ts';
import { lastStatesOf } from '../../src/contract/wording/volumes.ts';
import { describeCopyOrigin, isSetAside } from '../../src/model/wording/index.ts';
import { useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { dateTime } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { BackupSnapshot } from '../data/types.ts';
import { type Instant, LOCAL_SNAPSHOTS, RECORDS, replacedStatesOf } from '../data/volumes.ts';
import { Action } from './action.tsx';
import { Ago, Card, Command, Notice, Table } from './basics.tsx';
import { Restore, RestoreSnapshots } from './data-actions.tsx';
import { RestoreRemovedStack } from './operations.tsx';

/** Each request queries all nodes. */
const REFRESH_MS = 30_000;

function describeContents(copy: BackupSnapshot): string {
  const origin = describeCopyOrigin(copy).replace(/^./, (first) => first.toUpperCase());
  return isSetAside(copy) ? origin : `${origin} from ${dateTime(copy.Time)}`;
}

/** Returns the copies of the other volumes that one restore has replaced, or that one snapshot has saved. */
function siblingsOf(copy: BackupSnapshot, all: readonly BackupSnapshot[]): BackupSnapshot[] {
  return all.filter(
    ({ Volume, Stack, NodeID, Time }) =>
      Volume !== copy.Volume && Stack === copy.Stack && NodeID === copy.NodeID && Time === copy.Time,
  );
}

/** Shows the removed and replaced data that the user can restore. It shows nothing if there is none. */
export function Trash() {
  const { data } = useApi(LOCAL_SNAPSHOTS, { everyMs: REFRESH_MS });
  const removals = useApi(v1('GET /trashed-stacks'), { everyMs: REFRESH_MS }).data ?? [];
  const running = useCluster().stacks;
  // A removal that has left the volumes has nothing to bring back once its stack runs again.
  const stacks = removals.filter(({ Name, Volumes }) => Volumes.length > 0 || !running.includes(Name));
  const records = useApi(RECORDS, { everyMs: REFRESH_MS }).data ?? [];
  const replaced = replacedStatesOf(records, data?.Snapshots ?? []);
  const copies = lastStatesOf(data?.Snapshots ?? []).toReversed();
  if (stacks.length + copies.length + replaced.length === 0) return null;
  const stackNames = new Set(stacks.filter(({ Volumes }) => Volumes.length > 0).map(({ Name }) => Name));
  return (
    <Card title="Trash">
      {data?.Missing[0] && (
        <Notice tone="warn">
          The trash of these nodes is not shown: {data.Missing.map(({ Hostname }) => Hostname).join(', ')}.
        </Notice>
      )}
      {stacks.length > 0 && (
        <Table
          rows={stacks.map((stack) => ({ ID: `${stack.Name}/${stack.RemovedAt}`, ...stack }))}
          empty="No stack has been removed."
          columns={{
            'Removed stack': ({ Name }) => Name,
            Volumes: ({ Volumes }) => Volumes.join(', ') || '–',
            Removed: ({ RemovedAt }) => <Ago time={RemovedAt} />,
            Actions: ({ Name, RemovedAt }) => (
              <Action
                label="Bring back"
                subject={`the stack ${Name}`}
                kind="quiet"
                denied={denial.operate(Name)}
                outlivesButton
              >
                <RestoreRemovedStack name={Name} removedAt={RemovedAt} />
              </Action>
            ),
          }}
        />
      )}
      {replaced.length > 0 && <ReplacedData states={replaced} />}
      <details open={stacks.length + replaced.length === 0}>
        <summary>Copies of single volumes, including those on standbys ({copies.length})</summary>
        <Table
          // A standby's copy has the ID of its original.
          rows={copies.map((copy) => ({ ID: `${copy.NodeID}/${copy.ID}`, copy }))}
          empty="The trash is empty."
          columns={{
            Volume: ({ copy }) => copy.Volume,
            Node: ({ copy }) => copy.Hostname,
            Contents: ({ copy }) => describeContents(copy),
            Trashed: ({ copy }) => <Ago time={copy.Local?.TrashedAt ?? ''} />,
            Expires: ({ copy }) => dateTime(copy.Local?.ExpiresAt ?? ''),
            Actions: ({ copy }) => (
              <Action
                label="Restore"
                subject={`${copy.Volume} from the trash of ${copy.Hostname}`}
                kind="quiet"
                denied={denial.operate(copy.Stack)}
              >
                {stackNames.has(copy.Stack ?? '') && (
                  <div className="field">
                    <small>
                      This restores only the volume. To bring back its removed stack with the passwords, run
                    </small>
                    <Command text={commandOf({ Kind: 'restore-stack', Stack: copy.Stack ?? '' })} />
                  </div>
                )}
                <Restore
                  volume={copy.Volume ?? ''}
                  snapshot={copy}
                  siblings={siblingsOf(copy, copies)}
                  dumpTargets={[]}
                />
              </Action>
            ),
          }}
        />
      </details>
    </Card>
  );
}

/** Has one row for each restore, with all volumes that it has replaced. */
function ReplacedData({ states }: { states: readonly Instant[] }) {
  const nameOf = ({ snapshots: [{ Stack, Volume = '' }] }: Instant) => Stack ?? Volume;
  return (
    <Table
      rows={states.map((state) => ({ ...state, ID: state.id }))}
      empty="No restore has replaced data."
      columns={{
        'Replaced data of': nameOf,
        Volumes: ({ snapshots }) => snapshots.map(({ Volume }) => Volume).join(', '),
        Replaced: ({ replacedAt = '' }) => <Ago time={replacedAt} />,
        Actions: (state) => (
          <Action
            label="Undo the restore"
            subject={`of ${nameOf(state)} at ${dateTime(state.replacedAt ?? '')}`}
            kind="quiet"
            denied={denial.operate(state.snapshots[0].Stack)}
            outlivesButton
          >
            <RestoreSnapshots name={nameOf(state)} snapshots={state.snapshots}>
              This puts back the data from before the restore.
            </RestoreSnapshots>
          </Action>
        ),
      }}
    />
  );
}
