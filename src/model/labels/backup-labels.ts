import { type CronSchedule, cronType } from './cron.ts';
import type { LabelRule } from './rule.ts';
import { booleanType, durationType, type LabelType } from './value-types.ts';

const MAX_COMMAND_LENGTH = 4_096;

/** Only a shell inside the service's own container interprets the command. */
const commandType: LabelType<string> = {
  name: 'shell command',
  expected: `a shell command of at most ${MAX_COMMAND_LENGTH} characters`,
  parse: (text) => (text.trim() === '' || text.length > MAX_COMMAND_LENGTH || text.includes('\0') ? undefined : text),
};

const MIN_INTERVAL_MS = 10_000;
const MAX_INTERVAL_MS = 3_600_000;

/** Returns the interval of a continuous backup in milliseconds, or `undefined` for any other value of a schedule. */
export function parseBackupInterval(text: string | undefined): number | undefined {
  const intervalMs = text === undefined ? 0 : (durationType.parse(text) ?? 0);
  return intervalMs >= MIN_INTERVAL_MS && intervalMs <= MAX_INTERVAL_MS ? intervalMs : undefined;
}

/** Its value says when the archives are written. A continuous backup has a daily one. */
const scheduleType: LabelType<CronSchedule> = {
  name: 'cron expression or duration',
  expected: 'a duration from 10s to 1h, or a cron expression such as "@daily" or "CRON_TZ=Europe/Paris 0 3 * * *"',
  parse: (text) => cronType.parse(parseBackupInterval(text) === undefined ? text : '@daily'),
  explain: (text) => (durationType.parse(text) === undefined ? cronType.explain?.(text) : undefined),
};

export const backupLabels = {
  'ruche.backup.check': {
    scope: 'service',
    type: commandType,
    privilege: 'none',
    description:
      'Fails a drill unless this command succeeds. It runs with /bin/sh -e in a sealed copy of the service that has the restored data.',
  },
  'ruche.backup.command': {
    scope: 'service',
    type: commandType,
    privilege: 'none',
    defaultText: 'only the files of the volumes',
    description:
      'Backs up the output of this command, such as pg_dumpall. It runs with /bin/sh -e in each task, and the snapshot is stored only if it succeeds. The files are saved too, except as ruche.backup.dump-only describes.',
  },
  'ruche.backup.dump': {
    scope: 'service',
    type: booleanType,
    privilege: 'none',
    default: 'false',
    description:
      'Backs up a dump of a deployed PostgreSQL, MariaDB or MySQL server, with all databases and accounts. Without a schedule, it does so daily.',
  },
  'ruche.backup.drill': {
    scope: 'service',
    type: cronType,
    canBeOff: true,
    privilege: 'none',
    description:
      "Restores the newest backup of the service's stack into a sealed copy at these times, and runs its checks. The service needs ruche.backup.schedule.",
  },
  'ruche.backup.dump-only': {
    scope: 'service',
    type: booleanType,
    privilege: 'none',
    defaultText:
      'true for a deployed PostgreSQL server with one volume and no snapshots, and for a service that replicates itself',
    description:
      'Declares that the dump has all data of the service, so that a backup copies no files and pauses no task.',
  },
  'ruche.backup.restore-command': {
    scope: 'service',
    type: commandType,
    privilege: 'none',
    description:
      "Loads the output of ruche.backup.command from its standard input. A restore runs it with /bin/sh in a task that has started with an empty volume, while the stack's other services are stopped.",
  },
  'ruche.backup.schedule': {
    scope: 'service',
    type: scheduleType,
    canBeOff: true,
    privilege: 'none',
    description:
      "Backs up the service's writable local volumes to the cluster's repository at these times. They are in UTC, unless the value starts with CRON_TZ=ZONE. Without ruche.volume.snapshots, the task is paused while its files are copied. A duration, such as 1m, saves the changes at that interval, and implies ruche.volume.snapshots=24h and a daily archive.",
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
