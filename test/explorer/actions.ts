/** What a user does. An action types commands, and says what the user means by them. It judges nothing. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../src/base/index.ts';
import {
  BREAKS,
  chance,
  choose,
  editProject,
  fileOptions,
  type Project,
  secretText,
  shellVariables,
  storePortOf,
} from './project.ts';
import { type Command, isRefused, POSSESSIONS, type Possession } from './record.ts';
import type { RunOptions, Session } from './session.ts';

export type Action = (session: Session, random: Random) => Promise<unknown>;

const DEPLOY = 'ruche deploy --yes --pull never --timeout 90s';

/** Returns what the lines of a project give up on purpose. */
function explicitLosses({ guard, protection, storePort }: Project): Possession[] {
  return [
    ...(guard === 'off' ? (['guard'] as const) : []),
    ...(protection === 'off' ? (['protection'] as const) : []),
    ...(storePort === 'public' ? (['closed port'] as const) : []),
  ];
}

function deployIntent({ project, storedMode }: Session): RunOptions {
  const { version, key, modeSource } = project;
  const mode = modeSource === 'shell' ? project.mode : (storedMode ?? project.mode);
  return {
    wants: { version, key, ...(mode !== 'unknown' && { mode }) },
    changesRelease: true,
    // Without an earlier release to compare with, an error page only causes a warning.
    serves: !version.endsWith('-error'),
    jobs: project.hasMigration ? 'all' : 'some',
    givesUp: explicitLosses(project),
    variables: shellVariables(project),
  };
}

/** Repeats a refused command with the options that its error has printed. */
async function acceptRefusal(session: Session, refused: Command): Promise<void> {
  const answers = [...new Set(refused.output.match(/--accept [\w-]+:[^\s",]*[^\s",.]|--allow-empty-volumes/g))];
  if (!isRefused(refused) || answers.length === 0) return;
  const { status: _status, output, dryRun: _dryRun, line, ...options } = refused;
  await session.run(`${line} ${answers.join(' ')}`, {
    ...options,
    givesUp: POSSESSIONS,
    discards: options.discards || answers.includes('--allow-empty-volumes'),
    // The error may also ask for a line in the file.
    isRemedy: !/"?off"?\b|0\.0\.0\.0/.test(output),
  });
}

async function deploy(session: Session, random: Random, flags = '', options: RunOptions = {}): Promise<void> {
  await session.save();
  const isFirst = session.memory.page === undefined;
  const command = await session.runPlanned(random, `${DEPLOY}${fileOptions(session.project)}${flags}`, {
    ...deployIntent(session),
    ...(!isFirst && chance(random, 15) && session.project.storePort === 'absent' && { user: 'operator' }),
    ...(!isFirst && chance(random, 8) && { killAfterMs: 500 + random.below(6_000) }),
    ...options,
  });
  if (chance(random, 50)) await acceptRefusal(session, command);
}

function newVersion(session: Session, random: Random, suffix = ''): void {
  session.edit({ ...session.project, version: `${session.nextSerial()}${suffix}` });
  while (chance(random, 30)) session.edit(editProject(session.project, random, session.nextSerial()));
}

/** Deploys in a way that lacks something. The user never accepts what the error then asks. */
async function deployCarelessly(session: Session, random: Random): Promise<void> {
  await session.save();
  const { project, memory } = session;
  // There is nothing to give up before the first page, or after a removal with the data.
  if (memory.page === undefined || memory.unseen.some(({ removes }) => removes === 'data')) return;
  const line = `${DEPLOY}${fileOptions(project)}`;
  const intent: RunOptions = { ...deployIntent(session), wants: {}, jobs: 'some' };
  const forgetFile = () => session.run(DEPLOY, intent);
  const forgetVariable = () => session.run(line, { ...intent, variables: {} });
  const useOwnVariables = () => {
    const directory = session.clone();
    writeFileSync(join(directory, '.env'), 'MODE=local\nPASSWORD=local\n');
    session.note('a colleague has their own .env');
    return session.run(line, { ...intent, directory });
  };
  const useOlderCommit = () => {
    const directory = session.clone();
    session.git(directory, 'checkout', '--detach', `HEAD~${1 + random.below(session.commitCount - 1)}`);
    session.note('a colleague has checked out an older commit');
    // The older files may give something up on purpose.
    return session.run(line, { ...intent, directory, givesUp: ['guard', 'protection', 'closed port'] });
  };
  const useOtherProject = async () => {
    const directory = session.newDirectory('other-team');
    await session.write(directory, { ...project, application: 'other', web: 'site' });
    if (project.usesGit) session.createRepository(directory);
    session.note('another project has a folder of the same name');
    return session.run(line, { ...intent, directory });
  };
  const mistakes = [
    ...(project.hasProductionFile ? [forgetFile] : []),
    ...(project.modeSource === 'shell' ? [forgetVariable] : []),
    ...(project.usesGit ? [useOwnVariables] : []),
    ...(session.commitCount > 1 ? [useOlderCommit] : []),
    ...(project.hasName ? [] : [useOtherProject]),
  ];
  await (mistakes.length === 0 ? deploy(session, random) : choose(random, mistakes)());
}

async function rollBack(session: Session, random: Random, flags: string): Promise<void> {
  const line = `ruche rollback --yes --timeout 90s ${session.project.stack}${flags}`;
  const command = await session.runPlanned(random, line, {
    changesRelease: true,
    // The state before a deployment can be one in which the user had stopped or removed a service.
    serves: !session.hasStoppedSite,
    stops: session.hasStoppedSite,
    givesUp: ['commit', 'variable'],
    discards: flags.includes('--data'),
  });
  if (chance(random, 30)) await acceptRefusal(session, command);
}

function someService({ project: { stack, web, store } }: Session, random: Random): string {
  return `${stack}_${choose(random, [web, store])}`;
}

async function setVariable(session: Session, random: Random): Promise<void> {
  const mode = `stored${session.nextSerial()}`;
  const { stack, modeSource } = session.project;
  const intent: RunOptions = { wants: modeSource === 'file' ? { mode } : {}, changesRelease: true, jobs: 'some' };
  session.storedMode = 'unknown';
  const isAtOnce = chance(random, 70);
  const line = `ruche env set -p ${stack} MODE=${mode}`;
  const { status } = await (isAtOnce ? session.run(`${line} --deploy --yes`, intent) : session.run(line));
  if (status === 0) session.storedMode = mode;
}

async function removeStack(session: Session, withVolumes: boolean): Promise<void> {
  const { rows } = session.memory;
  const line = `ruche stack rm --yes ${withVolumes ? '--volumes ' : ''}${session.project.stack}`;
  const wasUp = session.memory.unseen.length === 0;
  const command = await session.run(line, {
    stops: true,
    removes: withVolumes ? 'data' : 'services',
    discards: withVolumes,
  });
  if (!withVolumes || isRefused(command)) return;
  session.storedMode &&= 'unknown';
  session.trashedRows = wasUp && command.status === 0 ? rows : undefined;
}

async function restoreFromTrash(session: Session, random: Random): Promise<void> {
  const isRemoved = session.memory.unseen.at(-1)?.removes === 'data';
  await session.runPlanned(random, `ruche restore --yes --from-trash ${session.project.stack}`, {
    discards: true,
    changesRelease: true,
    givesUp: POSSESSIONS,
    restores: isRemoved ? session.trashedRows : undefined,
    // The removal has printed this command.
    isRemedy: isRemoved && session.trashedRows !== undefined,
  });
}

async function takeSnapshot(session: Session): Promise<void> {
  const { rows, unseen } = session.memory;
  const { status } = await session.run(`ruche volume snapshot create ${session.project.stack}`);
  await session.cluster.sleep(1_000);
  if (status === 0 && unseen.length === 0) session.savedStates.push({ time: session.cluster.now(), rows });
}

async function restore(session: Session, random: Random): Promise<void> {
  const saved = session.savedStates.at(-1);
  const at = new Date(saved?.time ?? session.cluster.now()).toISOString();
  const line = `ruche restore --yes --at ${at} ${session.project.stack}`;
  await session.runPlanned(random, line, { discards: true, restores: saved?.rows });
}

async function rotate(session: Session): Promise<void> {
  const key = session.nextSerial();
  const file = join(session.root, `key${key}.txt`);
  writeFileSync(file, secretText(key));
  await session.run(`ruche secret rotate ${session.project.stack}_key ../../key${key}.txt`, { wants: { key } });
}

async function drain(session: Session, random: Random): Promise<void> {
  const node = choose(random, session.cluster.nodes);
  // Data without a standby waits for its node.
  await session.run(`ruche node update --yes --availability drain ${node}`, { interrupts: true });
  await session.cluster.sleep(15_000);
  await session.run(`ruche node update --availability active ${node}`, { interrupts: true });
}

function updateWithDocker(session: Session, random: Random): Promise<Command> {
  const { stack, web, store, publishedPort } = session.project;
  const change = choose(random, [
    `--env-add DEBUG=${session.nextSerial()} ${someService(session, random)}`,
    `--label-rm ruche.http.basic-auth ${stack}_${web}`,
    `--label-rm ruche.volume.snapshots ${stack}_${store}`,
    `--publish-add ${publishedPort}:${storePortOf(session.project)} ${stack}_${store}`,
  ]);
  return session.run(`docker service update --detach --no-resolve-image ${change}`);
}

/** Another team deploys its own stack, and looks at this one. So does a viewer. */
async function visitAsOthers(session: Session, random: Random): Promise<void> {
  const { stack, web } = session.project;
  const directory = session.newDirectory('neighbor');
  const own = { stack: session.neighborStack, application: 'blog', hasName: true, hasProductionFile: false };
  await session.write(directory, { ...session.project, ...own, version: '1', storePort: 'absent', protection: 'off' });
  await session.run(DEPLOY, { user: 'neighbor', directory });
  const reads = [
    `ruche env ls -p ${stack} --show-values`,
    `ruche stack history ${stack}`,
    `ruche rollback --dry-run --show-values ${stack}`,
    `ruche explain ${stack}_${web}`,
    `ruche ps -p ${stack} --json`,
    'ruche status',
  ];
  for (const user of ['neighbor', 'viewer'] as const) await session.run(choose(random, reads), { user, directory });
  await session.run(`ruche stack rm --yes ${stack}`, { user: choose(random, ['neighbor', 'viewer']), directory });
}

/** The commands whose ordered pairs all run. */
export const MAIN_ACTIONS = {
  release(session, random) {
    newVersion(session, random);
    return deploy(session, random);
  },
  brokenRelease(session, random) {
    newVersion(session, random, `-${choose(random, BREAKS)}`);
    const isRehearsed = chance(random, 30);
    return deploy(session, random, isRehearsed ? ' --rehearse' : '', { isRehearsed, interrupts: true });
  },
  edit(session, random) {
    session.edit(editProject(session.project, random, session.nextSerial()));
    return deploy(session, random);
  },
  deployCarelessly,
  rollback: (session, random) => rollBack(session, random, ''),
  rollbackData: (session, random) => rollBack(session, random, ' --data'),
  cancel: (session) => session.run(`ruche stack cancel ${session.project.stack}`, { changesRelease: true }),
  setVariable,
  rotate,
  stop: (session, random) => session.run(`ruche scale --yes ${someService(session, random)}=0`, { stops: true }),
  restart: (session, random) => session.run(`ruche restart --yes --timeout 90s ${someService(session, random)}`),
  runOnce(session, random) {
    const { stack, store } = session.project;
    // Without a command, the task is a second server on the store's files.
    const command = choose(random, [' true', '']);
    const line = `ruche run --yes --no-interactive ${stack}_${store}${command}`;
    return session.run(line, { jobs: 'some', killAfterMs: command === '' ? 20_000 : undefined, stops: command === '' });
  },
  takeSnapshot,
  restore,
  move(session, random) {
    const { stack, store } = session.project;
    const line = `ruche volume move --yes ${stack}_${store} ${choose(random, session.cluster.nodes)}`;
    return session.runPlanned(random, line);
  },
  drain,
  remove: (session, random) => removeStack(session, chance(random, 50)),
  restoreFromTrash,
  updateWithDocker,
  rollbackWithDocker: (session, random) =>
    session.run(`docker service rollback --detach ${someService(session, random)}`, {
      changesRelease: true,
      givesUp: ['commit', 'variable'],
      // It does not wait for its result, and the previous spec may be broken or have no replicas.
      stops: true,
    }),
} satisfies Record<string, Action>;

export const ACTIONS = {
  ...MAIN_ACTIONS,
  redeploy: (session, random) => deploy(session, random),
  rehearsedRelease(session, random) {
    newVersion(session, random);
    return deploy(session, random, ' --rehearse', { isRehearsed: true });
  },
  deployOneService(session, random) {
    const service = choose(random, [session.project.web, session.project.store]);
    return deploy(session, random, ` ${service}`, { wants: {}, serves: false, jobs: 'some' });
  },
  async deployFromClone(session, random) {
    await session.save();
    // Without Git, a copy of the folder cannot prove that it is the same project.
    if (!session.project.usesGit || session.memory.unseen.length > 0) return await deploy(session, random);
    const { version } = session.project;
    await deploy(session, random, '', { directory: session.clone(), wants: { version } });
  },
  start(session, random) {
    const { stack, web, store } = session.project;
    return session.run(`ruche scale --yes --timeout 90s ${stack}_${store}=1 ${stack}_${web}=${1 + random.below(2)}`);
  },
  removeWithDocker(session, random) {
    const line = choose(random, [`stack rm ${session.project.stack}`, `service rm ${someService(session, random)}`]);
    return session.run(`docker ${line}`, { stops: true, removes: 'services' });
  },
  removeVolume: (session, random) =>
    session.run(`ruche volume rm --yes ${session.project.stack}_${choose(random, ['data', 'rows', 'files'])}`, {
      discards: true,
    }),
  visitAsOthers,
} satisfies Record<string, Action>;

export type ActionName = keyof typeof ACTIONS;
