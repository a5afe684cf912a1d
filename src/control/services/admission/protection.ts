import {
  backupIntervalOf,
  canBackUp,
  hasBackupSchedule,
  hasSnapshots,
  hasStandby,
  isExclusive,
  OFF,
  potentialDataMounts,
  protectionLabels,
  ROLLOUT_BLOCKS,
  type ServiceSpec,
} from '../../../model/index.ts';
import { isReturn } from './origin.ts';
import { earlierSpec, type ProposedWrite, stackAround, type Violation, withLabels } from './rule.ts';

const DRILL_LABEL = 'ruche.backup.drill';
const ACTION_LABEL = 'ruche.unreachable.action';

/** A deployment derives these from `x-ruche`. Without them, the snapshots of a stack would show different instants. */
const GROUP_LABELS = ['ruche.placement.with', 'ruche.placement.node'];

const hasVolumes = (spec: ServiceSpec) => potentialDataMounts(spec).some(({ Type }) => Type === 'volume');
/** A rollback keeps a continuous backup, because a schedule would lose a day instead of a minute. */
const hasInterval = (spec: ServiceSpec) => backupIntervalOf(spec) !== undefined;
const hasDrill = ({ Labels }: ServiceSpec) => (Labels?.[DRILL_LABEL] ?? OFF) !== OFF;

/** The kinds of protection. A standby includes snapshots, so `snapshots: off` ends it too. */
const KINDS = [
  { key: 'standby', field: 'Standby', label: protectionLabels.standby, noun: 'standby', has: hasStandby },
  { key: 'snapshots', field: 'Snapshots', label: protectionLabels.snapshots, noun: 'snapshots', has: hasSnapshots },
  { key: 'backup', field: 'Backup', label: protectionLabels.backup, noun: 'scheduled backups', has: hasBackupSchedule },
  { key: 'drill', field: 'Drill', label: DRILL_LABEL, noun: 'drills', has: hasDrill },
] as const;

type Kind = (typeof KINDS)[number];

/** Finds the protection that the data of a service has, and that the write neither has nor sets to `off`. */
export function droppedProtection(write: ProposedWrite): Violation[] {
  const { spec, plan } = write;
  const owners = [earlierSpec(write) ?? {}, ...(plan?.predecessors ?? [])];
  const violations: Violation[] = [];
  let kept = spec;
  for (const kind of KINDS) {
    const { key, label, noun, has } = kind;
    const owner = owners.find(({ Labels }) => (Labels?.[label] ?? OFF) !== OFF);
    const value = owner?.Labels?.[label];
    if (owner === undefined || value === undefined || !canHave(kept, kind) || isDecided(write, kind)) continue;
    const isContinuous = key === 'backup' && isReturn(write.origin) && hasInterval(owner) && hasVolumes(kept);
    if (isContinuous ? hasInterval(spec) : has(spec)) continue;
    const keep = (next: ServiceSpec) => {
      const hasNoSnapshots = isContinuous && next.Labels?.[protectionLabels.snapshots] === OFF;
      const labeled = withLabels(next, {
        [label]: value,
        ...(hasNoSnapshots && { [protectionLabels.snapshots]: '24h' }),
      });
      if (key === 'standby') return withLease(withGroup(labeled, owner), owner);
      return key === 'snapshots' ? withGroup(labeled, owner) : labeled;
    };
    kept = keep(kept);
    violations.push({
      code: 'volume-kept',
      problem: `its data would lose its ${noun}. If you want that, add "${key}: ${OFF}" under x-ruche, or the label ${label}: "${OFF}"`,
      accept: `protection:${key}`,
      keep,
      keptNote: `the service keeps its label ${label}`,
      optOut: `to end that protection, set the label to ${OFF}`,
    });
  }
  return [...violations, ...droppedMembership(write)];
}

/** Finds a service without data of its own that would no longer fail over with a group whose standby a rollback keeps. */
function droppedMembership(write: ProposedWrite): Violation[] {
  const { origin, live, spec } = write;
  if (origin !== 'rollback' || live === undefined || hasStandby(live.Spec)) return [];
  if (!isExclusive(live.Spec.Labels) || spec.Labels?.[ACTION_LABEL] !== undefined) return [];
  const { before, after } = stackAround(write);
  const protectedNames = before.filter(hasStandby).map(({ Name }) => Name);
  if (!after.some((next) => protectedNames.includes(next.Name) && hasVolumes(next) && !hasStandby(next))) return [];
  const keep = (next: ServiceSpec) => withLease(withGroup(next, live.Spec), live.Spec);
  return [{ code: 'volume-kept', accept: 'protection:standby', keep }];
}

function canHave(spec: ServiceSpec, { key }: Kind): boolean {
  if (key === 'drill') return hasBackupSchedule(spec);
  return key === 'backup' ? canBackUp(spec) : hasVolumes(spec);
}

/** Reports whether the user has said what they want. If `x-ruche` asks for what a service cannot get, another rule says so. */
function isDecided({ origin, spec, plan }: ProposedWrite, { key, field, label }: Kind): boolean {
  if (isReturn(origin)) return false;
  const { Snapshots, Standby = OFF } = plan?.protection ?? {};
  if (spec.Labels?.[label] === OFF || plan?.protection[field]) return true;
  if (key === 'snapshots') return Standby !== OFF;
  return key === 'standby' && [spec.Labels?.[protectionLabels.snapshots], Snapshots].includes(OFF);
}

function withGroup(spec: ServiceSpec, { Labels = {} }: ServiceSpec): ServiceSpec {
  const ofGroup = Object.entries(Labels).filter(([label]) => GROUP_LABELS.includes(label));
  return { ...spec, Labels: { ...Object.fromEntries(ofGroup), ...spec.Labels } };
}

/** A standby takes over by itself only from tasks with a lease, and the holder of a lease must stop before its successor starts. */
function withLease(spec: ServiceSpec, owner: ServiceSpec): ServiceSpec {
  const action = owner.Labels?.[ACTION_LABEL];
  if (action === undefined || spec.Labels?.[ACTION_LABEL] !== undefined) return spec;
  let leased = withLabels(spec, { [ACTION_LABEL]: action });
  for (const key of isExclusive(leased.Labels) ? ROLLOUT_BLOCKS : [])
    if (leased[key]?.Order === 'start-first') leased = { ...leased, [key]: { ...leased[key], Order: 'stop-first' } };
  return leased;
}
