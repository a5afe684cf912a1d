/** Finds the schedules that would run at another hour than their author expects. */

import { isTimeZone, zonePrefixOf } from '../labels/cron.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';

const SCHEDULE_LABEL = 'ruche.cron.schedule';
const ZONE_LABEL = 'ruche.cron.timezone';

/** The values of `TZ` that mean UTC. */
const UTC_NAMES = /^(|(Etc\/)?(UTC|UCT|GMT|Universal|Zulu|Greenwich)[+-]?0?)$/i;
/** Node.js reads BST as Bangladesh, IST as India, and EST without daylight saving. The European names mean what people expect. */
const AMBIGUOUS_ZONE = /^(?!UTC|UCT|GMT|[CEMW]ET)[a-z]{3}$/i;

const isAmbiguous = (zone: string): boolean => AMBIGUOUS_ZONE.test(zone) && isTimeZone(zone);

export interface ZoneProblem {
  readonly reason: string;
  /** The label that keeps today's behavior. */
  readonly line: string;
  /** The label that the author probably wants, if that is known. */
  readonly suggestion?: string;
}

/** Returns why the time zone of a service's schedules is unclear, or `undefined` if it is clear. */
export function unclearTimeZone({ Labels = {}, TaskTemplate }: ServiceSpec): ZoneProblem | undefined {
  for (const [label, value] of Object.entries(Labels)) {
    const zone = label === ZONE_LABEL ? value : zonePrefixOf(value);
    if (!label.startsWith('ruche.') || zone === undefined || !isAmbiguous(zone)) continue;
    const { timeZone } = new Intl.DateTimeFormat('en-US', { timeZone: zone }).resolvedOptions();
    const reason = `the abbreviation ${zone} stands for several time zones, and would be read as ${timeZone}`;
    return { reason, line: `${label}: "${value.replace(zone, timeZone)}"` };
  }

  const schedule = Labels[SCHEDULE_LABEL];
  if (schedule === undefined || Labels[ZONE_LABEL] !== undefined || zonePrefixOf(schedule) !== undefined)
    return undefined;
  const variable = TaskTemplate?.ContainerSpec?.Env?.findLast((entry) => entry.startsWith('TZ='));
  const ownZone = variable?.slice('TZ='.length).replace(/^:/, '');
  if (ownZone === undefined || UTC_NAMES.test(ownZone)) return undefined;
  const reason = 'the job sets TZ, but its schedule is in UTC';
  const line = `${ZONE_LABEL}: UTC`;
  const isUsable = isTimeZone(ownZone) && !isAmbiguous(ownZone);
  return isUsable ? { reason, line, suggestion: `${ZONE_LABEL}: ${ownZone}` } : { reason, line };
}
