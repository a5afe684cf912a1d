import { RucheError, Semaphore, withTimeout } from '../../../base/index.ts';
import type { Plan } from '../../../contract/index.ts';
import type { DeploymentPlan } from '../../../control/index.ts';
import { Forecast, findingsAbout, predictFit, warning } from '../../../control/index.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { runInSlices } from '../slices.ts';
import { withFindings } from './plan.ts';
import { checkStarts, readHostState } from './start-checks.ts';

/** Each forecast holds a copy of the state's indexes, so further requests wait. */
const MAX_CONCURRENT_FORECASTS = 2;
/** A plan goes without its forecast after this time, in milliseconds. */
const FORECAST_TIMEOUT_MS = 10_000;
/** Each new task is an object in the manager's memory during the forecast. */
const MAX_NEW_TASKS = 10_000;

/** Adds to a plan whether its tasks find nodes that can start them. If that cannot be predicted, the plan says why. */
export type FitChecker = (plan: Plan, decision: DeploymentPlan, signal: AbortSignal) => Promise<Plan>;

export function fitChecker(ports: ApiPorts): FitChecker {
  const { swarm, clock, random } = ports;
  const forecasts = new Semaphore(MAX_CONCURRENT_FORECASTS);
  const predict = async ({ proposed, submission }: DeploymentPlan, signal: AbortSignal) => {
    const manager = requireManager(swarm);
    const forecast = await runInSlices(Forecast.of(manager.view(), manager.storeNow(), random), signal, clock);
    return runInSlices(predictFit(forecast, proposed, submission.changes), signal, clock);
  };
  return async (plan, decision, signal) => {
    if (plan.Unchanged || decision.proposed.origin === 'removal') return plan;
    const unknown = (Reason: string): Plan => ({ ...plan, Fit: { State: 'unknown', Reason, Unplaced: [] } });
    if (plan.DataMoves?.length) return unknown('data moves to another node first');
    const newTasks = plan.Changes.reduce((sum, { Tasks }) => sum + Tasks.Started + Tasks.Replaced, 0);
    if (newTasks > MAX_NEW_TASKS) return unknown(`the deployment starts more than ${MAX_NEW_TASKS} tasks`);
    try {
      const deadline = { what: 'the forecast', timeoutMs: FORECAST_TIMEOUT_MS, signal };
      const { unplaced, stopsFirst, lostData, locations, startChecks } = await withTimeout(clock, deadline, (inner) =>
        forecasts.run(() => predict(decision, inner), inner),
      );
      const starts = checkStarts(startChecks, await readHostState(ports, startChecks, signal));
      const Unplaced = [...Array.from(unplaced, ([Service, Reason]) => ({ Service, Reason })), ...starts.unplaced];
      const stateIfPlaced = starts.doubts.length === 0 ? 'fits' : 'unknown';
      const Fit = {
        State: Unplaced.length === 0 ? stateIfPlaced : 'does-not-fit',
        ...(starts.doubts.length > 0 && { Reason: starts.doubts.join('; ') }),
        Unplaced,
        ...(locations.length > 0 && { Volumes: [...locations] }),
      } as const;
      const fallbacks = stopsFirst.map((name) =>
        warning(
          'outage',
          name,
          `${name}: a new task does not fit beside the old one, so the update stops the old task first`,
        ),
      );
      return withFindings({ ...plan, Fit }, [
        ...fallbacks,
        ...findingsAbout('question', plan.Stack, { 'data-left-behind': lostData }),
      ]);
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      // The submission has checked the claims, so the other owner is a service of this stack that gives its claim up.
      const isClaimConflict = error.code === 'port-in-use' || error.code === 'route-in-use';
      return unknown(isClaimConflict ? 'a port or a route passes from one service to another' : error.message);
    }
  };
}
