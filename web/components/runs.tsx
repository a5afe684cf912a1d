import { Link } from 'wouter';
import { formatMs } from '../../src/base/index.ts';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { dateTime, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { runTones } from '../data/states.ts';
import type { RunInfo, ServiceSummary } from '../data/types.ts';
import { Action, Confirm } from './action.tsx';
import { Badge, Card, Loading, Table } from './basics.tsx';

const REFRESH_MS = 2_000;

/** Shows the schedule of a job and its recent runs, and offers to start or stop one. */
export function RunsCard({ service: { ID, Name, Stack, Version } }: { service: ServiceSummary }) {
  const runs = v1('GET /services/{id}/runs', { id: ID });
  const { data, error } = useApi(runs, { everyMs: REFRESH_MS, version: Version });
  if (data === undefined) return <Loading error={error} />;
  const isActive = data.Runs.some(({ State }) => State === 'running');
  const isBlocked = isActive && data.Concurrency === 'skip';
  const next =
    data.NextAt === undefined ? 'It has no next run.' : `The next run is at ${dateTime(data.NextAt)}, your time.`;
  const actions = (
    <>
      <Action label="Run" subject={Name} denied={denial.operate(Stack) ?? (isBlocked ? 'A run is active.' : undefined)}>
        <Confirm
          verb="Run now"
          command={commandLine(COMMAND.cronRun, Name)}
          run={() => send(v1('POST /services/{id}/runs', { id: ID })).then(refresh(runs))}
        >
          {isActive && data.Concurrency === 'replace'
            ? 'The new run replaces the active one.'
            : 'The schedule does not change.'}
        </Confirm>
      </Action>
      <Action
        label="Stop"
        subject={Name}
        denied={denial.operate(Stack) ?? (isActive ? undefined : 'No run is active.')}
      >
        <Confirm
          verb="Stop"
          isDestructive
          command={commandLine(COMMAND.cronCancel, Name)}
          run={() => send(v1('POST /services/{id}/runs/stop', { id: ID })).then(refresh(runs))}
        >
          The tasks of the active runs stop. The schedule continues.
        </Confirm>
      </Action>
    </>
  );
  return (
    <Card title="Runs" aside={actions}>
      <p className="muted">
        The schedule is <code>{data.Schedule}</code> in {data.TimeZone}. {data.Suspended ? 'It is suspended.' : next}
      </p>
      <Table
        rows={data.Runs.map((run) => ({ ...run, ID: String(run.Number) })).reverse()}
        empty="The job has not run yet."
        step={10}
        columns={{
          Run: ({ ID: number }) => number,
          Scheduled: ({ ScheduledAt }) => (ScheduledAt === undefined ? 'Manual' : <time>{dateTime(ScheduledAt)}</time>),
          Duration: ({ DurationMs }) => (DurationMs === undefined ? '–' : formatMs(DurationMs)),
          Result: ({ State, Count }) => (
            <Badge tone={runTones[State]} label={sentence(State) + (Count > 1 ? ` ${Count} times` : '')} />
          ),
          Details: ({ Message }) => (Message === undefined ? '–' : sentence(Message)),
          Open: logLink,
        }}
      />
    </Card>
  );
}

/** The last task is the one that failed the run, if any did. */
function logLink({ TaskIDs, Number: number }: RunInfo) {
  if (TaskIDs.length === 0) return '–';
  return (
    <span className="links">
      <Link href={`/tasks/${TaskIDs.at(-1)}/logs`} aria-label={`Logs of run ${number}`}>
        Logs
      </Link>
    </span>
  );
}
