import type { LabelRule } from './rule.ts';
import { durationType, type LabelType, positiveDurationType } from './value-types.ts';

/** What a probe checks. It has no host, because a probe always connects to its own task. */
export type ProbeTarget =
  | { readonly protocol: 'tcp'; readonly port: number }
  | { readonly protocol: 'http'; readonly port: number; readonly path: string };

/** The path and the query allow only the characters of RFC 3986, so they cannot end the request line. */
const PROBE_URL = /^(http|tcp):\/\/:([1-9]\d{0,4})(\/[\w\-.~%!$&'()*+,;=:@/?]{0,1000})?$/;

const targetType: LabelType<ProbeTarget> = {
  name: 'http://:PORT/PATH or tcp://:PORT',
  expected: 'http://:PORT/PATH or tcp://:PORT, without a host, because a probe always connects to its own task',
  parse(text) {
    const [, protocol, digits, path] = PROBE_URL.exec(text) ?? [];
    const port = Number(digits);
    if (protocol === undefined || port > 65_535) return undefined;
    if (protocol === 'http') return { protocol, port, path: path ?? '/' };
    return path === undefined ? { protocol: 'tcp', port } : undefined;
  },
};

/** The minimum limits the work that one task can cause on its node. */
const MIN_PERIOD_MS = 100;
const MAX_PERIOD_MS = 3_600_000;

const periodType: LabelType<number> = {
  name: 'duration',
  expected: 'a duration from 100ms to 1h',
  parse(text) {
    const ms = durationType.parse(text);
    return ms !== undefined && ms >= MIN_PERIOD_MS && ms <= MAX_PERIOD_MS ? ms : undefined;
  },
};

const thresholdType: LabelType<number> = {
  name: 'count',
  expected: 'a number from 1 to 999',
  parse: (text) => (/^[1-9]\d{0,2}$/.test(text) ? Number(text) : undefined),
};

const probe = { scope: 'container', privilege: 'none' } as const;

/** The part of the label registry that defines probes. See docs/reference/updates.md. */
export const probeLabels = {
  'ruche.probe.liveness': {
    ...probe,
    type: targetType,
    description: 'Checks that the task is alive. A task that fails this probe is stopped and replaced.',
  },
  'ruche.probe.liveness.failure-threshold': {
    ...probe,
    type: thresholdType,
    default: '3',
    description: 'Sets how many liveness probes in a row must fail before the task is stopped.',
  },
  'ruche.probe.liveness.interval': {
    ...probe,
    type: periodType,
    default: '10s',
    description: 'Sets the time from the end of one liveness probe to the start of the next.',
  },
  'ruche.probe.liveness.start-period': {
    ...probe,
    type: durationType,
    default: '1m',
    description: 'Ignores failed liveness probes for this long after the start, or until the first one succeeds.',
  },
  'ruche.probe.liveness.timeout': {
    ...probe,
    type: periodType,
    default: '5s',
    description: 'Sets how long a liveness probe waits for the connection, and then for the response.',
  },
  'ruche.probe.primary': {
    ...probe,
    type: targetType,
    description:
      "Checks whether the task is the primary of a replicated application. The service's name, ports and routes lead only to that task, and connections to a former primary are reset.",
  },
  'ruche.probe.primary.failure-threshold': {
    ...probe,
    type: thresholdType,
    default: '2',
    description: 'Sets how many primary probes in a row must fail before the task is no longer the primary.',
  },
  'ruche.probe.primary.interval': {
    ...probe,
    type: periodType,
    default: '1s',
    description: 'Sets the time from the end of one primary probe to the start of the next.',
  },
  'ruche.probe.primary.timeout': {
    ...probe,
    type: periodType,
    default: '2s',
    description: 'Sets how long a primary probe waits for the connection, and then for the response.',
  },
  'ruche.probe.readiness': {
    ...probe,
    type: targetType,
    description:
      'Checks that the task can serve requests. A task that fails this probe keeps running, but leaves DNS and all load balancers until it passes again. Updates wait for it.',
  },
  'ruche.probe.readiness.failure-threshold': {
    ...probe,
    type: thresholdType,
    default: '3',
    description: 'Sets how many readiness probes in a row must fail before the task is no longer ready.',
  },
  'ruche.probe.readiness.interval': {
    ...probe,
    type: periodType,
    default: '2s',
    description:
      'Sets the time from the end of one readiness probe to the start of the next. It is at most 1s until the task is first ready.',
  },
  'ruche.probe.readiness.start-period': {
    ...probe,
    type: positiveDurationType,
    default: '10m',
    description:
      'Sets how long an update waits for a new task to become ready before it counts the task as failed. The service label ruche.update.deadline overrides it.',
  },
  'ruche.probe.readiness.success-threshold': {
    ...probe,
    type: thresholdType,
    default: '1',
    description: 'Sets how many readiness probes in a row must succeed before the task is ready.',
  },
  'ruche.probe.readiness.timeout': {
    ...probe,
    type: periodType,
    default: '2s',
    description: 'Sets how long a readiness probe waits for the connection, and then for the response.',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
