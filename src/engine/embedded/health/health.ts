import type { ImageRunConfig } from '../../../images/index.ts';
import { earlyCheckDelayMs, type Healthcheck, UNLIMITED_START_MS } from '../../../model/index.ts';
import type { ContainerCreate } from '../../interface/container.ts';

export type HealthStatus = 'starting' | 'healthy' | 'unhealthy';

/** The result of one health check, as `docker inspect` reports it. */
export interface ProbeResult {
  readonly Start: string;
  readonly End: string;
  /** 0 means healthy. -1 means that the check timed out or could not run. */
  readonly ExitCode: number;
  readonly Output: string;
}

export interface Health {
  readonly Status: HealthStatus;
  readonly FailingStreak: number;
  /** The most recent results, oldest first. */
  readonly Log: readonly ProbeResult[];
}

/** A container's health check settings. Durations are in milliseconds. */
export interface HealthPlan {
  readonly command: readonly string[];
  readonly intervalMs: number;
  readonly timeoutMs: number;
  readonly startPeriodMs: number;
  /** Undefined unless the container or its image sets one. */
  readonly startIntervalMs: number | undefined;
  readonly retries: number;
}

/** Docker's defaults. */
const defaults = { intervalMs: 30_000, timeoutMs: 30_000, startPeriodMs: 0, startIntervalMs: 5_000, retries: 3 };
/** The number of results to keep, as in Docker. */
const MAX_LOG = 5;
const NS_PER_MS = 1_000_000;
const durations = ['Interval', 'Timeout', 'StartPeriod', 'StartInterval'] as const;

/** Returns a container's effective health check. As in Docker, the container's fields override the image's. */
export function effectiveHealthcheck(create: ContainerCreate, image: ImageRunConfig): Healthcheck | undefined {
  const { Healthcheck: own } = create;
  const { Healthcheck: inherited } = image;
  if (own === undefined || inherited === undefined) return own ?? inherited;
  const numericFields = [...durations, 'Retries'] as const;
  const missing = numericFields.filter((name) => !own[name] && inherited[name] !== undefined);
  return {
    ...own,
    ...(own.Test?.length || inherited.Test === undefined ? {} : { Test: inherited.Test }),
    ...Object.fromEntries(missing.map((name) => [name, inherited[name]])),
  };
}

/** Returns the health check settings, or `undefined` if the check is absent, `NONE`, or of an unknown type. */
export function healthPlan(create: ContainerCreate, image: ImageRunConfig): HealthPlan | undefined {
  const check = effectiveHealthcheck(create, image) ?? {};
  const [kind, ...args] = check.Test ?? [];
  if ((kind !== 'CMD' && kind !== 'CMD-SHELL') || args.length === 0) return undefined;
  const shell = image.Shell?.length ? image.Shell : ['/bin/sh', '-c'];
  const ms = (name: (typeof durations)[number], defaultMs: number): number =>
    Number(check[name] ?? 0) / NS_PER_MS || defaultMs;
  return {
    command: kind === 'CMD-SHELL' ? [...shell, ...args] : args,
    intervalMs: ms('Interval', defaults.intervalMs),
    timeoutMs: ms('Timeout', defaults.timeoutMs),
    startPeriodMs: ms('StartPeriod', defaults.startPeriodMs),
    startIntervalMs: ms('StartInterval', 0) || undefined,
    retries: Math.max(0, Number(check.Retries ?? 0)) || defaults.retries,
  };
}

export const initialHealth: Health = { Status: 'starting', FailingStreak: 0, Log: [] };

/** Applies a probe result. During the start period, failures count only after the container has been healthy once. */
export function applyProbeResult(
  health: Health,
  result: ProbeResult,
  plan: HealthPlan,
  isStartPeriod: boolean,
): Health {
  const Log = [...health.Log, result].slice(-MAX_LOG);
  if (result.ExitCode === 0) return { Status: 'healthy', FailingStreak: 0, Log };
  const counts = !(isStartPeriod && health.Status === 'starting');
  const FailingStreak = health.FailingStreak + (counts ? 1 : 0);
  return { Status: FailingStreak >= plan.retries ? 'unhealthy' : health.Status, FailingStreak, Log };
}

/** Reports whether a container is checked more often than it would be by Docker, because it has not been healthy yet. */
export function hasEarlyChecks({ Status }: Health, { startIntervalMs, startPeriodMs }: HealthPlan): boolean {
  return Status === 'starting' && startIntervalMs === undefined && startPeriodMs === UNLIMITED_START_MS;
}

/**
 * Returns the delay until the next check, in milliseconds.
 *
 * @param ageMs The time since the container has started.
 */
export function nextDelay(health: Health, plan: HealthPlan, ageMs: number): number {
  const { intervalMs, startIntervalMs, startPeriodMs } = plan;
  if (health.Status !== 'starting' || ageMs >= startPeriodMs) return intervalMs;
  if (startIntervalMs !== undefined) return startIntervalMs;
  if (hasEarlyChecks(health, plan)) return earlyCheckDelayMs(ageMs, intervalMs);
  // Docker defaults to 5 s even if the regular interval is shorter. Ruche uses the shorter of the two.
  return Math.min(defaults.startIntervalMs, intervalMs);
}
