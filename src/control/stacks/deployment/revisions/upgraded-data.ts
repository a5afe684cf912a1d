/** Recognizes the rollbacks that an upgrade of a database rules out, unless the data returns too. */
import {
  databaseMountOf,
  databaseOf,
  findDataObstacle,
  isBeforeLastUpgrade,
  labelValue,
  type Service,
  type ServiceSpec,
  type StoredStack,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { isKnownToRun, isOutdated } from '../../../replicas/tasks/index.ts';
import { contentOf, nameOfSpec, servicesOfStack } from './lookup.ts';

/** Reports whether a rollback would put an earlier major version of PostgreSQL on data that Ruche has upgraded. */
export function hasUpgradedData(live: ServiceSpec = {}, earlier: ServiceSpec = {}): boolean {
  const [present, older] = [databaseOf(live), databaseOf(earlier)];
  if (present === undefined || older === undefined || findDataObstacle(present, older) !== 'needs-upgrade')
    return false;
  const hasSameVolume = databaseMountOf(live)?.Source === databaseMountOf(earlier)?.Source;
  return hasSameVolume && labelValue(live, 'ruche.database') !== 'self-upgrading';
}

/**
 * Reports whether the data of a database is from before its upgrade again, as after a failover to a standby that had
 * not yet received the upgraded data.
 */
export function hasLostUpgrade(view: View, live: ServiceSpec = {}): boolean {
  const records = [...view.find('volumeRecord', 'volume', databaseMountOf(live)?.Source ?? '')];
  return records.some(({ Branches = [] }) => {
    const start = Branches.at(-1)?.From;
    return start !== undefined && isBeforeLastUpgrade(Branches, start);
  });
}

/** Returns the names of the services whose data `--upgrade-data` has loaded into a new version since a revision. */
export function reloadedSince(view: View, stack: StoredStack, revision: number): string[] {
  const live = servicesOfStack(view, stack.Spec.Name);
  const specs = contentOf(view, stack, revision).Services.map(({ Spec }) => Spec);
  return specs.filter((spec) => hasUpgradedData(live.get(nameOfSpec(spec))?.Spec, spec)).map(nameOfSpec);
}

/** Like `reloadedSince`, but it includes the servers that upgrade their data when they start, as MySQL and MariaDB do. */
export function upgradedSince(view: View, stack: StoredStack, revision: number): string[] {
  const liveServices = servicesOfStack(view, stack.Spec.Name);
  const specs = contentOf(view, stack, revision).Services.map(({ Spec }) => Spec);
  const isUnreadable = (spec: ServiceSpec) => {
    const live = liveServices.get(nameOfSpec(spec));
    return live !== undefined && (hasUpgradedData(live.Spec, spec) || runsLaterRelease(view, live, spec));
  };
  return specs.filter(isUnreadable).map(nameOfSpec);
}

function runsLaterRelease(view: View, live: Service, earlier: ServiceSpec): boolean {
  const [present, older] = [databaseOf(live.Spec), databaseOf(earlier)];
  if (present === undefined || older === undefined || findDataObstacle(older, present) !== 'downgrade') return false;
  if (databaseMountOf(live.Spec)?.Source !== databaseMountOf(earlier)?.Source) return false;
  return [...view.tasksOfService(live.ID)].some((task) => isKnownToRun(view, task) && !isOutdated(view, live, task));
}
