/**
 * Decides when a health check that has never passed is no longer worth waiting for.
 *
 * Failures before the first success do not count, because a first initialization or a crash recovery can take any time.
 * A mistake in the check has the same symptoms, but it keeps a working server from its traffic until the deployment times out.
 * The agent distinguishes the two by other evidence that the server is up. It only reports its finding, and the container
 * keeps running, so that a restart outside a deployment never turns into a loop.
 */
import { databaseOf, healthStartPeriodMs, type TaskTemplate } from '../../model/index.ts';
import { readinessCommand } from '../container/database-check.ts';
import { type CheckResult, describeCheckFailure, type StartupCheck } from './health.ts';

/** A check with a short interval still gets this many milliseconds, because a server is often busy just after its start. */
const MIN_GRACE_PERIOD_MS = 10_000;

/** The exit codes with which shells and container runtimes report a command that is missing or not executable. */
const CANNOT_RUN_EXIT_CODES = [126, 127];
/** The last words of dash, BusyBox or Bash. The common form `curl … || exit 1` hides their exit code. */
const NOT_FOUND_OUTPUT = /(^|\n)\S*sh: .*: (command )?not found$/;

export interface CheckLimits {
  /** The `start_period` of the service. The container has an unlimited one instead. */
  readonly startPeriodMs: number;
  /** Set for a recognized database. */
  readonly database?: {
    readonly name: string;
    readonly readinessCommand: readonly string[];
    /** The start period of a check that comes from the image is unknown, so its ordinary failures never count. */
    readonly hasOwnCheck: boolean;
  };
}

export function checkLimitsOf({ ServiceLabels: Labels = {}, Spec }: TaskTemplate): CheckLimits {
  const startPeriodMs = healthStartPeriodMs({ TaskTemplate: Spec });
  const database = databaseOf({ Labels });
  if (database === undefined) return { startPeriodMs };
  const hasOwnCheck = Boolean(Spec.ContainerSpec?.Healthcheck?.Test?.length);
  return {
    startPeriodMs,
    database: { name: database.name, readinessCommand: readinessCommand(database), hasOwnCheck },
  };
}

/** Returns how long a check may fail once its server is up, in milliseconds. */
export function gracePeriodMs({ retries, intervalMs }: StartupCheck): number {
  return Math.max(MIN_GRACE_PERIOD_MS, retries * intervalMs);
}

/** Describes a result that a server has given after `gracePeriodMs`. Returns `undefined` if the check may still pass. */
export function describeOverdueCheck(result: CheckResult, { database }: CheckLimits): string | undefined {
  if (result.ExitCode === 0) return undefined;
  const cannotRun = CANNOT_RUN_EXIT_CODES.includes(result.ExitCode) || NOT_FOUND_OUTPUT.test(result.Output.trim());
  if (cannotRun) return describeCheckFailure('because the container cannot run its command', result);
  return database?.hasOwnCheck ? describeCheckFailure(`although ${database.name} is ready`, result) : undefined;
}
