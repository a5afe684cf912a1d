import { useApi, v1 } from '../data/api.ts';
import { bytes, sentence } from '../data/format.ts';
import type { State } from '../data/states.ts';
import type { BackupStatus } from '../data/types.ts';
import { Ago, Badge, Card, Failure, Notice, Table } from './basics.tsx';

const REFRESH_MS = 5_000;

const states: Readonly<Record<BackupStatus['State'], State>> = {
  none: { tone: 'idle', label: 'Not yet' },
  complete: { tone: 'good', label: 'Complete' },
  failed: { tone: 'bad', label: 'Failed' },
  overdue: { tone: 'warn', label: 'Overdue' },
  'no-repository': { tone: 'bad', label: 'No repository' },
};

export const useBackups = () => useApi(v1('GET /backups'), { everyMs: REFRESH_MS });

/** Returns when the newest snapshot of a volume, or the newest dump of a task that mounts it, was taken. */
export function lastBackupOf(backups: readonly BackupStatus[], nodeId: string, volume: string): string | undefined {
  return backups
    .flatMap(({ Snapshots }) => Snapshots)
    .filter(({ NodeID, Volumes }) => NodeID === nodeId && Volumes.includes(volume))
    .map(({ Time }) => Time)
    .sort((a, b) => Date.parse(b) - Date.parse(a))[0];
}

export function BackupProblems() {
  const { data = [], error } = useBackups();
  return (
    <>
      <Failure error={error} />
      {data.map(
        ({ Name, State: state, Problem }) =>
          Problem !== undefined && (
            <Notice key={Name} tone={states[state].tone}>
              The backup of {Name} needs attention. {sentence(Problem)}
            </Notice>
          ),
      )}
    </>
  );
}

export function Backups() {
  const { data } = useBackups();
  if (data === undefined) return null;
  return (
    <Card title="Backups">
      <Table
        rows={data.map((backup) => ({ ...backup, ID: backup.ServiceID ?? '' }))}
        empty="No service has backups. Set the label ruche.backup.schedule on one."
        columns={{
          Service: ({ ServiceID, Name }) => (ServiceID === undefined ? 'Cluster state' : Name),
          Schedule: ({ Schedule }) => (Schedule === undefined ? 'Manual' : <code>{Schedule}</code>),
          State: (backup) => (
            <Badge {...(backup.PendingRequest ? { tone: 'busy', label: 'Requested' } : states[backup.State])} />
          ),
          'Last success': ({ SucceededAt }) => (SucceededAt === undefined ? 'Never' : <Ago time={SucceededAt} />),
          'Writes saved until': ({ SavedUntil }) => (SavedUntil === undefined ? '–' : <Ago time={SavedUntil} />),
          Size: ({ Snapshots }) =>
            Snapshots.length === 0 ? '–' : bytes(Snapshots.reduce((sum, { SizeBytes }) => sum + SizeBytes, 0)),
          Next: ({ NextAt }) =>
            NextAt === undefined ? '–' : <time dateTime={NextAt}>{new Date(NextAt).toLocaleString()}</time>,
        }}
      />
    </Card>
  );
}
