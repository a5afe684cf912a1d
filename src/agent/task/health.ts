import type { ContainerInspect } from '../../engine/index.ts';
import { formatDuration, type Healthcheck, type Integer, msOf, nanosecondsOf } from '../../model/index.ts';

/** What the agent needs to know of a container's health check. */
export interface HealthFacts {
  /** `none` without a check. */
  readonly health: 'none' | 'starting' | 'healthy' | 'unhealthy';
  /** By when after the start the engine has judged, ms; without a check nothing. */
  readonly verdictMs?: number;
  /** What the last checks have shown, for people; once one has failed. */
  readonly healthReport?: string;
}

/** Swarm's words for a container that is stopped since its check failed; clients match them. */
export const UNHEALTHY = 'dockerexec: unhealthy container';

/** What a task says that has started and was not judged yet. */
export const WAITS_FOR_HEALTH = 'starting: the health check has not succeeded yet';

/** The engine's own defaults of a health check. */
const DEFAULT_MS = { Interval: 30_000, Timeout: 30_000, StartPeriod: 0 } as const;
const DEFAULT_RETRIES = 3;
/** What an engine may take beyond the check's own times to tell its verdict, ms. */
const VERDICT_SLACK_MS = 30_000;
/** Of a check's output so much is shown, in characters: it goes to the managers with the task's state. */
const MAX_OUTPUT_CHARACTERS = 300;

/** The health of an inspected container. */
export function healthFacts({ Config, State }: Pick<ContainerInspect, 'Config' | 'State'>): HealthFacts {
  const { Health } = State;
  if (Health === undefined || Health.Status === 'none') return { health: 'none' };
  const check = Config.Healthcheck ?? {};
  const { FailingStreak: streak, Log } = Health;
  // Docker also calls one unhealthy whose checks it has stopped, for it is paused or has ended. Only failed checks are a reason to stop it.
  const isJudged = Health.Status !== 'unhealthy' || streak === undefined || streak >= retriesOf(check);
  const last = Log?.at(-1);
  const hasFailed = last !== undefined && last.ExitCode !== 0;
  return {
    health: isJudged ? Health.Status : 'starting',
    verdictMs: verdictMs(check),
    ...(hasFailed ? { healthReport: reportOf(streak ?? 1, last) } : {}),
  };
}

/** Why a container is stopped that was never judged: its engine should have done so by then. */
export function unjudged(withinMs: number): string {
  return `${UNHEALTHY}: its health check gave no verdict within ${formatDuration(nanosecondsOf(withinMs))}`;
}

/** Start period and all retries, each with its interval and timeout. */
function verdictMs(check: Healthcheck): number {
  const period = Math.max(timeOf(check, 'Interval'), milliseconds(check.StartInterval));
  const probes = (retriesOf(check) + 1) * (period + timeOf(check, 'Timeout'));
  return timeOf(check, 'StartPeriod') + probes + VERDICT_SLACK_MS;
}

function retriesOf({ Retries }: Healthcheck): number {
  return Math.max(0, Number(Retries ?? 0)) || DEFAULT_RETRIES;
}

function timeOf(check: Healthcheck, name: keyof typeof DEFAULT_MS): number {
  return milliseconds(check[name]) || DEFAULT_MS[name];
}

function milliseconds(duration: Integer | undefined): number {
  return Math.ceil(msOf(duration ?? 0));
}

function reportOf(
  streak: number,
  { ExitCode, Output }: { readonly ExitCode: number; readonly Output: string },
): string {
  const text = Output.trim();
  const shown = text.length <= MAX_OUTPUT_CHARACTERS ? text : `${text.slice(0, MAX_OUTPUT_CHARACTERS - 1)}…`;
  const times = streak === 1 ? 'once' : `${streak} times in a row`;
  // A check that was cut off, or could not be run, has no exit code; its output says so.
  const how = ExitCode === -1 ? '' : ` with exit code ${ExitCode}`;
  return `the health check failed ${times}, at last${how}${shown === '' ? '' : `: ${shown}`}`;
}
