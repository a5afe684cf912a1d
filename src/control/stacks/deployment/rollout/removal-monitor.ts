/**
 * Watches the remaining services after a release has removed one. The removal can break them, which shows only after
 * the removed service has stopped.
 */
import type { Instant } from '../../../../base/index.ts';
import {
  isJob,
  nanosToMs,
  probesOf,
  type ServiceSpec,
  type StoredStack,
  updatePolicy,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { needsVerdict } from '../comparison/verdict.ts';
import { latestRecord, servicesOfStack } from '../revisions/lookup.ts';
import { activeProgress, withDeployment } from './progress.ts';

/** Docker's defaults for a health check. */
const HEALTH_INTERVAL_MS = 30_000;
const HEALTH_RETRIES = 3;
/** The longest wait for checks to fail, in milliseconds. It covers Docker's defaults. */
const MAX_DETECTION_MS = 90_000;

/**
 * Returns the stack back in the `rollout` phase, or `undefined` if the remaining services need no further check. A
 * rollback has no monitor period, and returns only for its verdict.
 */
export function monitorRemaining(view: View, stack: StoredStack, now: Instant): StoredStack | undefined {
  const { Rollback, MonitorUntil } = stack.Deployment;
  const isRelease = latestRecord(stack).Origin === 'deploy' && Rollback === undefined;
  if (MonitorUntil !== undefined || !(isRelease || needsVerdict(view, stack))) return undefined;
  if (!activeProgress(stack).some(({ Action }) => Action === 'remove')) return undefined;
  const remaining = [...servicesOfStack(view, stack.Spec.Name).values()].filter(({ Spec }) => !isJob(Spec));
  if (remaining.length === 0) return undefined;
  const periodMs = Math.max(...remaining.map(({ Spec }) => updatePolicy(Spec).monitorMs + detectionMs(Spec)));
  // The entry points are compared again, because they may have needed a removed service.
  const { Verdict: _outdated, ...Deployment } = stack.Deployment;
  return withDeployment(
    { ...stack, Deployment },
    { Phase: 'rollout', ProgressAt: now, MonitorUntil: now + (isRelease ? periodMs : 0) },
  );
}

/** Returns how long the checks in a spec take to report a failure. */
function detectionMs({ TaskTemplate }: ServiceSpec): number {
  const container = TaskTemplate?.ContainerSpec;
  const periodsMs = probesOf(container).map(({ intervalMs, failureThreshold }) => intervalMs * failureThreshold);
  const check = container?.Healthcheck;
  if (check !== undefined && check.Test?.[0] !== 'NONE')
    periodsMs.push(
      (nanosToMs(check.Interval ?? 0) || HEALTH_INTERVAL_MS) * (Number(check.Retries ?? 0) || HEALTH_RETRIES),
    );
  return Math.min(MAX_DETECTION_MS, Math.max(0, ...periodsMs));
}
