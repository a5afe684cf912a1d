import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { send, useApi, v1 } from '../data/api.ts';
import { count } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { RebalancePlan, ServiceSummary } from '../data/types.ts';
import { Action, Confirm } from './action.tsx';
import { Loading, Notice, Table } from './basics.tsx';

/** How long a service's page reports a rebalancing that stopped early, in milliseconds. */
const REPORTED_MS = 60 * 60_000;

export const RebalanceAction = () => (
  <Action label="Rebalance" subject="" denied={denial.create()}>
    <PlanForm />
  </Action>
);

function PlanForm() {
  // With a version, the plan is not cached after the dialog closes.
  const { data, error } = useApi(v1('GET /rebalance/plan'), { version: 'dialog' });
  if (data === undefined) return <Loading error={error} />;
  const rows = data.Services.flatMap(({ Name, Moves }) => Moves.map((move) => ({ ...move, ID: move.Task, Name })));
  return (
    <Confirm
      verb="Move tasks"
      command={COMMAND.rebalance}
      run={() => startMoves(data.Services)}
      isDisabled={rows.length === 0}
    >
      Each new task starts before the old one stops. The page of a service shows its progress.
      <Table
        rows={rows}
        empty="No task needs to move."
        columns={{
          Task: ({ Name, Slot }) => `${Name}.${Slot}`,
          From: ({ FromName }) => FromName,
          To: ({ ToName }) => ToName,
        }}
      />
      {data.Services.filter(({ IsPartial }) => IsPartial).map(({ ID, Name, Moves }) => (
        <Notice key={ID} tone="warn">
          One run moves at most {count(Moves.length, 'task')} of {Name}. Rebalance again afterward.
        </Notice>
      ))}
      {data.Skipped.length > 0 && (
        <details>
          <summary>Skipping {count(data.Skipped.length, 'service')}</summary>
          {data.Skipped.map(({ ID, Name, Reason }) => (
            <p key={ID} className="muted">
              {Name}: {Reason}.
            </p>
          ))}
        </details>
      )}
    </Confirm>
  );
}

/** A service that refuses its moves does not keep the others from starting. It throws only if all of them refuse. */
async function startMoves(services: RebalancePlan['Services']): Promise<{ Warnings: string[] }> {
  const start = ({ ID, Name, Moves }: RebalancePlan['Services'][number]) => {
    const body = { Moves: Moves.map(({ Task, To }) => ({ Task, To })) };
    return send(v1('POST /services/{id}/rebalance', { id: ID, body })).then(
      () => [],
      (error: Error) => [`the tasks of ${Name} do not move: ${error.message}`],
    );
  };
  const Warnings = (await Promise.all(services.map(start))).flat();
  if (Warnings.length === services.length) throw new Error(Warnings.join('; '));
  return { Warnings };
}

/** Shows the progress of a service's rebalancing, or why it has recently stopped. */
export function RebalanceNotice({ service }: { service: ServiceSummary }) {
  const { ID, Name, Stack, Rebalance } = service;
  if (Rebalance === undefined || Rebalance.State === 'completed') return undefined;
  const { State, Moved, Planned, Reason, ChangedAt } = Rebalance;
  const progress = `${Moved} of ${count(Planned, 'move')}`;
  if (State === 'moving')
    return (
      <Notice tone="busy">
        <span>A rebalancing is in progress, and has made {progress}.</span>
        <Action label="Stop rebalancing" subject={Name} denied={denial.operate(Stack)}>
          <Confirm
            verb="Stop"
            command={commandLine(COMMAND.rebalance, '--cancel', Name)}
            run={() => send(v1('POST /services/{id}/rebalance/cancel', { id: ID }))}
          >
            The tasks that have moved stay on their new nodes.
          </Confirm>
        </Action>
      </Notice>
    );
  if (Date.now() - Date.parse(ChangedAt) > REPORTED_MS) return undefined;
  return (
    <Notice tone="warn">
      The rebalancing stopped after {progress}, because {Reason}.
    </Notice>
  );
}
