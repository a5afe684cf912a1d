import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ContainerId } from '../../../model/index.ts';
import { identify, isAlive, readIfThere, replaceFile } from '../../../os/index.ts';
import type { EngineContext } from '../context.ts';
import { readHealth } from '../health/saved-health.ts';
import { bundleFileSteps } from './bundle-files.ts';
import { Container } from './container.ts';
import { endAs, wasOomKilled } from './exit.ts';
import type { ContainerRecord } from './record.ts';
import { decideRecovery, type Findings } from './recovery.ts';
import { cleanRun, keepLog, monitorPid } from './start.ts';
import { discard } from './stop.ts';

/** The monitor of a container that was starting, if it lives. */
async function livingMonitor(context: EngineContext, container: Container): Promise<Findings['monitor']> {
  const pid = await monitorPid(context, container);
  return pid === undefined ? undefined : await identify(pid);
}

async function look(context: EngineContext, container: Container): Promise<Findings> {
  const { state, id } = container.record;
  const ran = state.kind === 'running' || state.kind === 'starting';
  const isSameBoot = ran && state.bootId === context.host.bootId;
  // Asked in this order: a monitor that ends in between has written its file before.
  const isMonitorAlive =
    isSameBoot && state.kind === 'running' && state.monitor !== undefined && (await isAlive(state.monitor));
  const monitor = isSameBoot && state.kind === 'starting' ? await livingMonitor(context, container) : undefined;
  const runc = monitor === undefined ? undefined : await context.runc.status(id);
  const isWatched = isMonitorAlive || monitor !== undefined;
  const exit = ran ? await (isWatched ? context.exits.read(id) : context.exits.readLeft(id)) : undefined;
  return {
    isSameBoot,
    isMonitorAlive,
    exit,
    oomKilled: ran && (await wasOomKilled(container)),
    runc,
    monitor,
    now: context.clock.now(),
    bootedAtMs: context.host.bootedAtMs,
  };
}

async function recoverOne(context: EngineContext, record: ContainerRecord, isNewBoot: boolean): Promise<void> {
  const container = new Container(record, context.journal);
  // First of all, so that whatever fails below it has its name, its image and its volumes.
  context.containers.add(container);
  const hasImage = context.images.hold(record.image.id, record.id);
  const findings = await look(context, container);
  const decision = decideRecovery(record, findings, context.host.bootId);
  if (decision.kind === 'discard') return await discard(context, container);
  if (!hasImage) context.log.warn({ container: record.id, image: record.image.id }, 'image of container is gone');
  if (decision.kind === 'become') {
    const { phase, clean } = decision;
    const isTold = phase.kind === 'exited' && findings.exit !== undefined;
    // What tells of the end goes only once that is written.
    if (isTold) await endAs(context, container, phase);
    container.isUntidy = clean;
    if (clean && container.isSaved) await cleanRun(context, container, record.state.kind === 'starting');
    if (!isTold) await (phase.kind === 'exited' ? endAs(context, container, phase) : container.become(phase));
    context.log.info({ container: record.id, from: record.state.kind, to: decision.phase.kind }, 'container recovered');
  }
  container.health = await readHealth(container);
  if (container.isRunning) await keepLog(context, container);
  else if (container.isSaved) await context.exits.forget(record.id);
  // They were not synced, and the machine may be another now: more memory, another kernel, other addresses of name servers.
  if (isNewBoot) await context.files.perform(await bundleFileSteps(context, container.record));
}

/**
 * Brings the engine's picture and the machine into agreement when the daemon starts: containers that run are adopted, those that
 * ended meanwhile get their true exit code and time, half-made ones go. Nobody listens yet, so nothing is announced: whoever
 * starts to watch lists first. One that resists keeps its phase and holds up no other: the next sweep ends it if it seemed to run,
 * whoever starts or removes it cleans first.
 */
export async function recover(context: EngineContext): Promise<void> {
  const isNewBoot = await isFirstSinceBoot(context);
  if (isNewBoot) await forgetOldBoot(context);
  const doomed = await context.journal.halfRemoved();
  await Promise.all(doomed.map((id) => noted(context, id, () => context.journal.finishRemoval(id))));
  const found = await context.journal.readAll();
  await Promise.all(
    found.map(async ({ id, record, damage }) => {
      // With the volumes that were made for it: what it wrote may be all that is left of its work.
      if (damage !== undefined) await context.volumes.keep(id);
      await noted(context, id, async () => {
        if (damage !== undefined) await setAside(context, id, damage);
        else if (record === undefined) await removeUnknown(context, id);
        else await recoverOne(context, record, isNewBoot);
      });
    }),
  );
  const known = new Set<string>(context.containers.all().map(({ record }) => record.id));
  for (const id of await context.exits.list()) if (!known.has(id)) await context.exits.forget(id);
  // Also of containers whose end was recorded, but which the daemon did not live to clean up after.
  for (const id of await readdir(context.runc.root)) {
    const container = context.containers.get(id);
    if (container?.isRunning || container?.isSaved === false) continue;
    if (container !== undefined) container.isUntidy = true;
    await noted(context, id, async () => {
      await context.runc.delete(id);
      await context.cgroups.removeContainer(id);
      if (container !== undefined) container.isUntidy = false;
    });
  }
  await context.volumes.recover(
    context.containers.all().map(({ record, isRunning }) => ({ id: record.id, mounts: record.mounts, isRunning })),
  );
  // Last: a start that was cut short is done again as a whole.
  if (isNewBoot) await replaceFile(bootFile(context), `${context.host.bootId}\n`);
}

/** Does what must be done for one container; that it fails is for operators to read. */
async function noted(context: EngineContext, id: string, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (cause) {
    context.log.error({ container: id, cause }, 'container not recovered');
  }
}

async function removeUnknown(context: EngineContext, id: ContainerId): Promise<void> {
  await context.runc.delete(id);
  await context.journal.remove(id);
}

/**
 * Ends a container whose record can't be read, since nobody knows any more what it is, and keeps its directory for people to look
 * at. To its task it is lost.
 */
async function setAside(context: EngineContext, id: ContainerId, damage: Error): Promise<void> {
  await context.runc.endPrograms(id);
  await context.runc.delete(id);
  await context.cgroups.removeContainer(id);
  const path = await context.journal.setAside(id);
  context.log.error({ container: id, path, cause: damage }, 'container record unreadable, set aside');
}

const bootFile = (context: EngineContext): string => join(context.runDirectory, 'boot-id');

async function isFirstSinceBoot(context: EngineContext): Promise<boolean> {
  return (await readIfThere(bootFile(context)))?.trim() !== context.host.bootId;
}

/** runc's state and our pid files mean nothing after a restart of the machine; /run need not be a tmpfs that forgets them. */
async function forgetOldBoot(context: EngineContext): Promise<void> {
  await rm(context.runc.root, { recursive: true, force: true });
  await mkdir(context.runc.root, { recursive: true, mode: 0o700 });
}
