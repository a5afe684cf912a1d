/**
 * The rules that every sequence of commands must keep. They know commands, exit statuses, output and the site, and they call
 * no function of the product. docs/design/explorer.md lists them.
 */
import { DAMAGE, type Page, SECOND_WRITER } from './cluster.ts';
import { SECRET_MARKER } from './project.ts';
import { type Command, isPage, isRefused, type Memory, type Possession, type Turn } from './record.ts';

/** Returns what is wrong. The memory includes the commands and the writes of the turn. */
type Rule = (turn: Turn, memory: Memory) => string | undefined;

export interface Violation {
  readonly rule: string;
  readonly detail: string;
}

const accepted = (commands: readonly Command[]) => commands.filter((command) => !isRefused(command));
const numberOf = (version: string) => Number.parseInt(version, 10);
const migrationsOf = ({ entries }: Page) => entries.filter((entry) => entry < 0 && entry !== DAMAGE);
const count = (page: Page | undefined, entry: number) => page?.entries.filter((each) => each === entry).length ?? 0;
const sample = (rows: ReadonlySet<number>) => `${rows.size} (${[...rows].slice(0, 5).join(', ')})`;

/** Returns the last command of a turn, if nothing else can have changed its result. */
function soleCommand({ commands, hasOverlap }: Turn): Command | undefined {
  return hasOverlap ? undefined : commands.at(-1);
}

function nothingIsGivenUpByOmission({ before, after, visits }: Turn, memory: Memory): string | undefined {
  const commands = accepted(memory.unseen);
  const keeps = (thing: Possession) => !commands.some(({ givesUp }) => givesUp?.includes(thing));
  const isSameStack = !commands.some(({ removes }) => removes !== undefined);
  const hasServedAnonymous = after.isGuarded === false || visits.some(({ anonymous }) => isPage(anonymous));
  if (memory.isGuarded && hasServedAnonymous && isSameStack && keeps('guard')) return 'the site has lost its password';
  if (!before.isPortOpen && after.isPortOpen && keeps('closed port')) return "the store's port is open";
  if (before.isProtected && !after.isProtected && isSameStack && keeps('protection'))
    return 'the data has lost its protection';

  const [old, page] = [memory.page, after.page];
  if (old === undefined || page === undefined || commands.some(({ removes }) => removes === 'data')) return undefined;
  if (page.project !== old.project && keeps('project')) return 'another project has replaced the stack';
  if (memory.replacedKeys.has(page.key) && keeps('secret')) return `the replaced key ${page.key} is back`;
  if (!isSameStack) return undefined;
  if (page.mode !== old.mode && ['default', 'local'].includes(page.mode) && keeps('variable'))
    return `MODE has changed from ${old.mode} to its ${page.mode} value`;
  if (numberOf(page.version) < numberOf(old.version) && keeps('commit'))
    return `version ${page.version} has replaced version ${old.version}`;
  return undefined;
}

function removedThingsCanBeRestored(turn: Turn): string | undefined {
  const command = soleCommand(turn);
  const { page } = turn.after;
  if (command?.restores === undefined || command.status !== 0 || page === undefined) return undefined;
  const missing = command.restores.difference(new Set(page.entries));
  return missing.size > 0 ? `the restore lacks rows: ${sample(missing)}` : undefined;
}

function tasksStartOnTheirOwnData({ after: { page } }: Turn, memory: Memory): string | undefined {
  if (page === undefined) return undefined;
  if (count(page, SECOND_WRITER) > 0) return 'two servers have had the same files open';
  if (memory.mayHaveFailedOver || accepted(memory.unseen).some(({ discards }) => discards)) return undefined;
  const lostRows = memory.rows.difference(new Set(page.entries));
  if (lostRows.size > 0) return `acknowledged rows are lost: ${sample(lostRows)}`;
  const lostFiles = memory.files.difference(new Set(page.files ?? memory.files));
  return lostFiles.size > 0 ? `acknowledged files are lost: ${sample(lostFiles)}` : undefined;
}

function unknownIsNotSafe({ after }: Turn, memory: Memory): string | undefined {
  const releases = memory.unseen.filter(({ jobs, discards }) => jobs !== undefined || discards);
  const areAllRehearsed = releases.every(({ isRehearsed }) => isRehearsed);
  // A first deployment has nothing to rehearse on.
  const hasRunning = memory.page !== undefined && !memory.unseen.some(({ stops }) => stops);
  const isDamaged = count(after.page, DAMAGE) > count(memory.page, DAMAGE);
  return areAllRehearsed && hasRunning && isDamaged
    ? 'a migration has run on the real data without passing its rehearsal'
    : undefined;
}

function requestsWaitForPlannedStops({ before, after, commands, visits, hasOutage }: Turn): string | undefined {
  const isSeamless = (command: Command) =>
    isRefused(command) ||
    (command.status === 0 && !command.stops && !command.interrupts && !command.output.includes('expect an outage'));
  if (before.page === undefined || after.page === undefined || hasOutage || !commands.every(isSeamless))
    return undefined;
  const failed = visits.filter(({ owner }) => !isPage(owner));
  return failed.length > 0 ? `${failed.length} of ${visits.length} requests have failed` : undefined;
}

function jobsRunOncePerRelease(turn: Turn, memory: Memory): string | undefined {
  const { page } = turn.after;
  const command = soleCommand(turn);
  if (page === undefined) return undefined;
  const isComplete = command?.jobs === 'all' && command.status === 0 && !memory.mayHaveFailedOver;
  if (isComplete && count(page, -numberOf(page.version)) === 0)
    return `version ${page.version} runs on data without its migration`;

  const commands = accepted(memory.unseen);
  if (memory.page === undefined || turn.hasOutage || commands.some(({ discards }) => discards)) return undefined;
  const runs = migrationsOf(page).length - migrationsOf(memory.page).length;
  const allowed = commands.filter(({ jobs }) => jobs !== undefined).length;
  return runs > allowed ? `the migration has run ${runs} times for ${allowed} deployments` : undefined;
}

function successIsTrue(turn: Turn): string | undefined {
  const command = soleCommand(turn);
  const { page } = turn.after;
  if (command?.status !== 0) return undefined;
  if (page === undefined) return command.serves ? 'the site is down' : undefined;
  const { key = page.key, ...rest } = command.wants ?? {};
  // A rotation outlasts the content of the project's file, and keys only rise.
  if (page.key < key) return `the key is ${page.key} instead of ${key}`;
  const wrong = Object.entries(rest).find(([field, value]) => page[field as keyof typeof rest] !== value);
  return wrong && `the ${wrong[0]} is ${page[wrong[0] as keyof typeof rest]} instead of ${wrong[1]}`;
}

function goodReleasesSucceed(turn: Turn, memory: Memory): string | undefined {
  const command = soleCommand(turn);
  const version = command?.wants?.version;
  if (command?.status !== 1 || version === undefined || version.includes('-') || turn.hasOutage) return undefined;
  if (!isRefused(command)) return `the deployment of version ${version} has failed`;
  const isFirst = memory.page === undefined && memory.unseen.length === 1;
  return isFirst ? 'the first deployment was refused' : undefined;
}

function nothingElseChanges({ before, after }: Turn, memory: Memory): string | undefined {
  const commands = accepted(memory.unseen);
  if (before.page === undefined) return undefined;
  if (after.page === undefined) {
    const isExplained = commands.some(({ stops, status }) => stops || status !== 0);
    return isExplained ? undefined : 'the site is down, and no command has said so';
  }
  if (commands.some(({ changesRelease }) => changesRelease)) return undefined;
  const [old, page] = [before.page, after.page];
  const isAskedFor = (field: 'version' | 'mode' | 'key') => commands.some(({ wants }) => wants?.[field] !== undefined);
  const changed = (['version', 'mode', 'key'] as const).find(
    (field) => old[field] !== page[field] && !isAskedFor(field),
  );
  return changed && `the ${changed} has changed from ${old[changed]} to ${page[changed]}`;
}

function refusalsChangeNothing({ before, after, commands, hasOutage }: Turn): string | undefined {
  // A client that loses its manager cannot know whether its request has taken effect.
  if (hasOutage || commands.length === 0 || !commands.every(isRefused)) return undefined;
  return before.configuration === after.configuration ? undefined : 'the services or the secrets have changed';
}

/** The lines of a plan that name what it creates, changes or removes. */
const changesIn = (output: string) => (output.match(/^[~+-] \w+ \S+/gm) ?? []).join(', ');

function dryRunsAreAccurate({ commands, hasOverlap, hasOutage }: Turn): string | undefined {
  if (hasOverlap || hasOutage) return undefined;
  for (const command of commands) {
    const { dryRun } = command;
    if (dryRun?.hasChangedStack) return 'the dry run has changed the stack';
    if (dryRun?.status !== 0 || typeof command.status !== 'number') continue;
    // A dry run succeeds although its plan lists what needs an answer.
    const predictsRefusal = dryRun.output.includes('--accept ');
    if (isRefused(command) && predictsRefusal) continue;
    if (isRefused(command)) return 'only the dry run was accepted';
    if (changesIn(dryRun.output) !== changesIn(command.output))
      return `the dry run has planned "${changesIn(dryRun.output)}" instead of "${changesIn(command.output)}"`;
  }
  return undefined;
}

function remediesAreAccepted({ commands, hasOverlap, hasOutage }: Turn): string | undefined {
  const refused = commands.find((command) => command.isRemedy && isRefused(command));
  return refused && !hasOverlap && !hasOutage ? `"${refused.line}" was refused` : undefined;
}

function secretsStayHidden({ commands }: Turn): string | undefined {
  const leak = commands.find(({ output, dryRun }) => `${output}${dryRun?.output}`.includes(`${SECRET_MARKER}-`));
  return leak && `"${leak.line}" has shown a secret to the ${leak.user}`;
}

const PROGRAM_ERROR = /^\s+at .*:\d+:\d+\)?$|internal error|\bundefined\b|\[object Object\]|\bNaN\b/im;

function commandsEndCleanly({ commands }: Turn): string | undefined {
  const hanging = commands.find(({ status }) => status === 'hangs');
  if (hanging !== undefined) return `"${hanging.line}" hangs`;
  const crashed = commands.find(({ output }) => PROGRAM_ERROR.test(output));
  return crashed && `"${crashed.line}" has printed "${PROGRAM_ERROR.exec(crashed.output)?.[0].trim()}"`;
}

export const RULES = {
  'commands-end-cleanly': commandsEndCleanly,
  'secrets-stay-hidden': secretsStayHidden,
  'nothing-is-given-up-by-omission': nothingIsGivenUpByOmission,
  'removed-things-can-be-restored': removedThingsCanBeRestored,
  'tasks-start-on-their-own-data': tasksStartOnTheirOwnData,
  'unknown-is-not-safe': unknownIsNotSafe,
  'success-is-true': successIsTrue,
  'good-releases-succeed': goodReleasesSucceed,
  'jobs-run-once-per-release': jobsRunOncePerRelease,
  'nothing-else-changes': nothingElseChanges,
  'refusals-change-nothing': refusalsChangeNothing,
  'requests-wait-for-planned-stops': requestsWaitForPlannedStops,
  'dry-runs-are-accurate': dryRunsAreAccurate,
  'remedies-are-accepted': remediesAreAccepted,
} satisfies Record<string, Rule>;

/** Returns the first rule that a turn breaks. */
export function findViolation(turn: Turn, memory: Memory): Violation | undefined {
  for (const [rule, judge] of Object.entries(RULES)) {
    const detail = judge(turn, memory);
    if (detail !== undefined) return { rule, detail };
  }
  return undefined;
}
