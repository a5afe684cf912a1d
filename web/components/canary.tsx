import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { send, USAGE_MS, useApi, v1 } from '../data/api.ts';
import { bytes, cores, shortImage, sum } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { RolloutStatus, ServiceSummary } from '../data/types.ts';
import { Action, Confirm } from './action.tsx';
import { Card, Loading, Table } from './basics.tsx';

const REFRESH_MS = 2_000;

/** Compares a service's canary with its stable version, and offers to promote or cancel it. */
export function CanaryCard({ service: { ID, Name, Stack, Version } }: { service: ServiceSummary }) {
  const { data, error } = useApi(v1('GET /services/{id}/rollout', { id: ID }), {
    everyMs: REFRESH_MS,
    version: Version,
  });
  const usage = useApi(v1('GET /services/{id}/usage', { id: ID, query: { window: 60 } }), { everyMs: USAGE_MS }).data;
  if (data === undefined) return <Loading error={error} />;
  const rows = [{ ID: 'Canary', ...data.Current }, ...(data.Previous ? [{ ID: 'Stable', ...data.Previous }] : [])];
  const perTask = (field: 'NanoCPUs' | 'MemoryBytes', format: typeof bytes) => (row: RolloutStatus['Current']) => {
    const samples = usage?.Tasks.filter((task) => row.RunningTaskIDs.includes(task.ID)) ?? [];
    return samples.length === 0 ? '–' : format(sum(samples, ({ Sample }) => Sample[field]) / samples.length);
  };
  // A dialog that is open while the service changes is closed by its key, so that a user never decides on an unseen version.
  const decide = (decision: 'promote' | 'abort') => () =>
    send(v1(`POST /services/{id}/rollout/${decision}`, { id: ID, query: { version: data.Version } }));
  const isPaused = data.Rollout?.State === 'paused';
  const actions = (
    <span className="row" key={data.Version}>
      <Action
        label="Promote"
        kind="primary"
        subject={Name}
        denied={denial.operate(Stack) ?? (isPaused ? 'The canary has failed.' : undefined)}
      >
        <Confirm verb="Promote" command={commandLine(COMMAND.rolloutPromote, Name)} run={decide('promote')}>
          The remaining replicas are updated to {data.Current.Image}.
        </Confirm>
      </Action>
      <Action label="Cancel canary" subject={Name} denied={denial.operate(Stack)}>
        <Confirm
          verb="Cancel canary"
          isDestructive
          command={commandLine(COMMAND.rolloutCancel, Name)}
          run={decide('abort')}
        >
          The service is rolled back to its previous spec, with {data.Previous?.Image}.
        </Confirm>
      </Action>
    </span>
  );
  return (
    <Card title="Canary" aside={actions}>
      <Table
        rows={rows}
        empty=""
        columns={{
          Version: (row) => row.ID,
          Image: ({ Image }) => shortImage(Image),
          Ready: ({ Ready, Tasks }) => `${Ready} of ${Tasks}`,
          Failures: ({ Failures }) => Failures,
          'CPU per task': perTask('NanoCPUs', cores),
          'Memory per task': perTask('MemoryBytes', bytes),
        }}
      />
      {data.PromotesAt && (
        <p className="muted">
          The canary is promoted at {new Date(data.PromotesAt).toLocaleTimeString()}, unless one of its tasks fails.
        </p>
      )}
    </Card>
  );
}
