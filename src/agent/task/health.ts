import type { ContainerInspect } from '../../engine/index.ts';
import {
  commandFailure,
  formatDuration,
  type Healthcheck,
  type Integer,
  isServerWithData,
  msToNanos,
  nanosToMs,
  UNLIMITED_START_MS,
} from '../../model/index.ts';

/** The health check state that the agent needs. */
export interface HealthInfo {
  /** `none` if the container has no health check. */
  readonly health: 'none' | 'starting' | 'healthy' | 'unhealthy';
  /** Time after the start by which the engine should report a health result. Absent without a health check. */
  readonly healthTimeoutMs?: number;
  /** Describes the latest check, or the one that made the container unhealthy. Present only if that check failed. */
  readonly healthReport?: string;
  /** Present only if the container may take any time to become healthy. */
  readonly startupCheck?: StartupCheck;
}

/** The settings with which the agent can run a container's health check itself. */
export interface StartupCheck {
  readonly command: readonly string[];
  /** Undefined unless the user has chosen one. The checks then start early and back off. */
  readonly startIntervalMs: number | undefined;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  readonly retries: number;
  /** Whether early checks wait until the container listens. See `isServerWithData`. */
  readonly awaitsListener: boolean;
}

export interface CheckResult {
  /** It is -1 for a command that has timed out, or that the engine could not be asked to run. */
  readonly ExitCode: number;
  readonly Output: string;
}

/** Swarm's error for a container stopped because of a failed health check. Clients match this exact text. */
export const UNHEALTHY = 'dockerexec: unhealthy container';

/** Status message of a task that has started but is not yet healthy or unhealthy. */
export const HEALTH_PENDING_MESSAGE = 'starting: the health check has not succeeded yet';

/** Docker's health check defaults. */
const DEFAULT_MS = { Interval: 30_000, Timeout: 30_000, StartPeriod: 0 } as const;
const DEFAULT_RETRIES = 3;
/** Extra time for the engine to report a result, beyond the check's configured durations, in milliseconds. */
const HEALTH_TIMEOUT_MARGIN_MS = 30_000;
/** Maximum length of check output in a task status, in characters. The status is sent to the managers. */
const MAX_OUTPUT_CHARACTERS = 300;

/** Returns a check whose failures count only after its first success. The engine takes the missing fields from the image. */
export function withUnlimitedStart(check: Healthcheck): Healthcheck {
  return check.Test?.[0] === 'NONE' ? check : { ...check, StartPeriod: msToNanos(UNLIMITED_START_MS) };
}

type Inspected = Pick<ContainerInspect, 'Config' | 'State' | 'Mounts'>;

function toStartupCheck(check: Healthcheck, { Config, Mounts }: Inspected): StartupCheck {
  const shell = 'Shell' in Config ? Config.Shell : undefined;
  const startIntervalMs = milliseconds(check.StartInterval) || undefined;
  const ports = Object.keys(Config.ExposedPorts ?? {});
  const [kind, ...args] = check.Test ?? [];
  const prefix = Array.isArray(shell) && shell.length > 0 ? shell.map(String) : ['/bin/sh', '-c'];
  return {
    command: kind === 'CMD-SHELL' ? [...prefix, ...args] : args,
    startIntervalMs,
    intervalMs: durationMs(check, 'Interval'),
    timeoutMs: durationMs(check, 'Timeout'),
    retries: retriesOf(check),
    awaitsListener: startIntervalMs === undefined && isServerWithData({ ports, mounts: Mounts ?? [] }),
  };
}

export function toHealthInfo(inspect: Inspected): HealthInfo {
  const { Config, State } = inspect;
  const { Health } = State;
  if (Health === undefined || Health.Status === 'none') return { health: 'none' };
  const check = Config.Healthcheck ?? {};
  const { FailingStreak: streak, Log } = Health;
  // Docker also reports a paused or exited container as unhealthy, because it has stopped checking it. Only failed
  // checks justify a stop.
  const isConclusive = Health.Status !== 'unhealthy' || streak === undefined || streak >= retriesOf(check);
  // The checks after the one that used up the retries run while the task is stopped, so they do not show the cause.
  const excessChecks = Health.Status === 'unhealthy' ? Math.max(0, (streak ?? 0) - retriesOf(check)) : 0;
  const skippedChecks = Math.min(excessChecks, Math.max(0, (Log?.length ?? 0) - 1));
  const last = Log?.at(-1 - skippedChecks);
  const hasFailed = last !== undefined && last.ExitCode !== 0;
  return {
    health: isConclusive ? Health.Status : 'starting',
    healthTimeoutMs: healthTimeoutMs(check),
    ...(milliseconds(check.StartPeriod) === UNLIMITED_START_MS && { startupCheck: toStartupCheck(check, inspect) }),
    ...(hasFailed ? { healthReport: describeCheckFailure(describeStreak((streak ?? 1) - skippedChecks), last) } : {}),
  };
}

/** Returns the error for a container that is stopped because the engine reported no health result in time. */
export function healthTimeoutError(withinMs: number): string {
  return `${UNHEALTHY}: the health check produced no result within ${formatDuration(msToNanos(withinMs))}`;
}

/** Adds up the start period and the interval and timeout of every attempt. */
function healthTimeoutMs(check: Healthcheck): number {
  const period = Math.max(durationMs(check, 'Interval'), milliseconds(check.StartInterval));
  const probes = (retriesOf(check) + 1) * (period + durationMs(check, 'Timeout'));
  return durationMs(check, 'StartPeriod') + probes + HEALTH_TIMEOUT_MARGIN_MS;
}

function retriesOf({ Retries }: Healthcheck): number {
  return Math.max(0, Number(Retries ?? 0)) || DEFAULT_RETRIES;
}

function durationMs(check: Healthcheck, name: keyof typeof DEFAULT_MS): number {
  return milliseconds(check[name]) || DEFAULT_MS[name];
}

function milliseconds(duration: Integer | undefined): number {
  return Math.ceil(nanosToMs(duration ?? 0));
}

/** @param circumstance Continues the words "the health check failed". */
export function describeCheckFailure(circumstance: string, { ExitCode, Output }: CheckResult): string {
  const text = Output.trim();
  const output = text.length <= MAX_OUTPUT_CHARACTERS ? text : `${text.slice(0, MAX_OUTPUT_CHARACTERS - 1)}…`;
  if (ExitCode !== -1) return commandFailure('health-check', [circumstance, String(ExitCode)], output);
  // A check that timed out or could not be run has no exit code. Its output explains why.
  return `the health check failed ${circumstance}, most recently${output === '' ? '' : `: ${output}`}`;
}

function describeStreak(streak: number): string {
  // Engines do not count the failures of the start period, which may be Ruche's unlimited one.
  if (streak === 0) return 'while the container was starting';
  return streak === 1 ? 'once' : `${streak} times in a row`;
}
