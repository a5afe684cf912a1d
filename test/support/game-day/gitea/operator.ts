import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import type { StackInfo, VolumeOperationInfo } from '../../../../src/contract/index.ts';
import { findHost } from '../../../../src/lab/index.ts';
import { stopDaemon } from '../../../../src/lab/processes.ts';
import { waitFor } from '../../command.ts';
import { labOk } from '../../lab.ts';
import { log } from '../cluster.ts';
import { injectors } from '../faults.ts';
import { deploy } from '../releases.ts';
import { currentVersion } from '../verdicts.ts';
import { type Developer, type Forge, RECOVERY_TIMEOUT_MS, type Roles } from './forge.ts';
import type { Records } from './records.ts';
import type { Users } from './users.ts';
import { failoverWindow, type Interruption } from './verdicts.ts';

type Role = keyof Roles;

/** Every write needs these. The loss of a node that has none of them must not fail a request. */
const SERVING_ROLES: readonly Role[] = [
  'Gitea',
  'the database primary',
  'the synchronous standby',
  'the floating address',
];
/** A fault outlasts a lease, so that it shows if it stops Gitea on another node. */
const MIN_FAULT_MS = 25_000;

interface Victim {
  readonly host: string;
  readonly roles: readonly Role[];
}

/** Makes the releases and injects the faults. Each method rejects if Ruche does not react as documented. */
export class Operator {
  readonly #forge: Forge;
  readonly #users: Users;
  readonly #records: Records;

  constructor(forge: Forge, users: Users, records: Records) {
    this.#forge = forge;
    this.#users = users;
    this.#records = records;
  }

  /** No request may fail in a good release, although Gitea stops first. */
  async release(developer: Developer): Promise<void> {
    const members = await this.#databaseContainers();
    await this.#deployNext(developer, { isBroken: false });
    await this.#expectOutcome('succeeded');
    expect(await this.#databaseContainers(), "the database's containers").toEqual(members);
  }

  /** The deployment stops, because the database could refer to the changed files. The operator then restores them. */
  async releaseBroken(developer: Developer): Promise<void> {
    const members = await this.#databaseContainers();
    await this.#interrupt('broken release', async (interruption) => {
      await this.#deployNext(developer, { isBroken: true });
      const startedAt = await this.#lastRevisionTime();
      // No request may fail during the build.
      interruption.startedAt = Math.max(interruption.startedAt, startedAt);
      // Unlike the release, the rollback of the data stops the whole stack.
      const membersAfterRelease = await this.#databaseContainers();
      await this.#forge.rucheOk(['stack', 'rollback', 'forge', '--data', '--yes']);
      this.#records.lossWindow = { kind: 'discarded by a rollback', startedAt, endedAt: Date.now() };
      expect(membersAfterRelease, "the database's containers").toEqual(members);
    });
    await this.#expectOutcome('failed');
  }

  async #deployNext(developer: Developer, { isBroken }: { isBroken: boolean }): Promise<void> {
    const { releases } = this.#records;
    releases.push(await this.#forge.release(developer, { version: releases.length + 2, isBroken }));
  }

  async #expectOutcome(state: 'succeeded' | 'failed'): Promise<void> {
    const { releases } = this.#records;
    expect(releases.at(-1)?.revisions.at(-1)?.State).toBe(state);
    expect(await this.#users.servedVersion(), 'the served version').toBe(currentVersion(releases));
  }

  async #lastRevisionTime(): Promise<number> {
    const { History } = await this.#forge.get<StackInfo>('/ruche/v1/stacks/forge');
    return Date.parse(History.at(-1)?.CreatedAt ?? '');
  }

  #databaseContainers(): Promise<string[]> {
    return Promise.all(this.#forge.swarm.hosts.map((host) => this.#forge.database.container(host)));
  }

  /** Undoes the last release, which has served users, together with the files since its start. */
  async rollBackData(): Promise<void> {
    const forge = this.#forge;
    const { releases } = this.#records;
    const previous = { version: currentVersion(releases.slice(0, -1)), isBroken: false };
    const startedAt = await this.#lastRevisionTime();
    await this.#interrupt('data rollback', async () => {
      releases.push(
        await deploy(forge, forge.defaultManager, ['stack', 'rollback', 'forge', '--data', '--yes'], previous),
      );
      this.#records.lossWindow = { kind: 'discarded by a rollback', startedAt, endedAt: Date.now() };
    });
    expect(releases.at(-1)?.exitStatus, 'the exit status').toBe(0);
    expect(await this.#users.servedVersion(), 'the served version').toBe(previous.version);
  }

  /** Keeps the node of a role off or cut off until the site works without it. */
  async fail(role: Role, fault: 'power failure' | 'partition'): Promise<void> {
    const victim = await this.#chooseVictim(role, { isRestarted: fault === 'power failure' });
    const minimum = delay(MIN_FAULT_MS);
    await this.#lose(victim, () => injectors[fault](this.#forge.swarm, victim.host));
    await minimum;
  }

  /** Destroys the node of a role with its disk, and gives it up. `restoreHosts` adds its successor. */
  async replace(role: Role): Promise<void> {
    const forge = this.#forge;
    const victim = await this.#chooseVictim(role, { isRestarted: true });
    const { host } = victim;
    this.#records.replacedHosts.add(host);
    try {
      await this.#lose(victim, () => labOk(['wipe', '--lab', forge.swarm.lab.name, '--yes', host]));
    } finally {
      await waitFor(`${host} is down`, async () => (await forge.node(host))?.Status.State === 'down');
      await forge.rucheOk(['node', 'replace', host, '--force', '--yes'], { timeoutMs: RECOVERY_TIMEOUT_MS });
    }
  }

  /** Drains the node of a role and switches it off, as `ruche cluster reboot` does on machines with systemd. No file may be lost. */
  async reboot(role: Role): Promise<void> {
    const forge = this.#forge;
    const { swarm } = forge;
    const victim = await this.#chooseVictim(role, { isRestarted: true });
    const { host } = victim;
    await this.#failOver(victim, async () => {
      await forge.rucheOk(['node', 'update', '--availability', 'drain', '--yes', host]);
      await this.#waitUntilFilesLeave(host);
      await waitFor(`${host} is empty`, async () => (await forge.servicesOn(host)).length === 0, RECOVERY_TIMEOUT_MS);
    });
    await stopDaemon(swarm.lab, findHost(swarm.lab, host));
    await injectors['power failure'](swarm, host);
  }

  /** Makes every host a running and active member again, whatever a step has left behind. */
  async restoreHosts(): Promise<void> {
    const forge = this.#forge;
    await forge.swarm.heal();
    for (const host of forge.swarm.hosts) {
      if ((await forge.swarm.hostPids(host)).length === 0) {
        log(`starting ${host}`);
        await forge.swarm.start(host);
      }
      const node = await forge.node(host);
      if (node === undefined) await forge.join(host);
      if (node?.Spec.Availability === 'drain')
        await forge.rucheOk(['node', 'update', '--availability', 'active', host]);
    }
  }

  /** A spared host is never restarted, so the database's primary or its synchronous standby takes its place. */
  async #chooseVictim(role: Role, { isRestarted }: { isRestarted: boolean }): Promise<Victim> {
    const hostOf = await this.#forge.waitUntilProtected();
    const candidates = [hostOf[role], hostOf['the database primary'], hostOf['the synchronous standby']];
    const host = candidates.find((name) => !(isRestarted && this.#forge.sparedHosts.includes(name))) ?? '';
    const roles = (Object.keys(hostOf) as Role[]).filter((each) => hostOf[each] === host);
    if (host !== hostOf[role]) this.#records.note(`${hostOf[role]} is spared, so ${host} takes its place`);
    this.#records.note(`${host} has ${roles.join(', ')}`);
    return { host, roles };
  }

  async #lose(victim: Victim, inject: () => Promise<unknown>): Promise<void> {
    await this.#failOver(victim, async () => {
      const failedAt = Date.now();
      await inject();
      if (!victim.roles.includes('Gitea')) return;
      await this.#waitUntilFilesLeave(victim.host);
      const operations: VolumeOperationInfo[] = JSON.parse(await this.#forge.rucheOk(['volume', 'history', '--json']));
      const missingSince = operations.findLast(({ Kind }) => Kind === 'standby')?.WritesMissingSince ?? '';
      this.#records.note(`Ruche reports that writes are missing since ${missingSince}`);
      this.#records.lossWindow = failoverWindow(failedAt, Date.parse(missingSince));
    });
  }

  async #waitUntilFilesLeave(host: string): Promise<void> {
    const haveLeft = async () => (await this.#forge.volume()).Hostname !== host;
    await waitFor(`the files have left ${host}`, haveLeft, RECOVERY_TIMEOUT_MS);
  }

  /** Runs an action that takes a node away. Requests may fail only if they needed that node. */
  #failOver({ roles }: Victim, action: () => Promise<void>): Promise<void> {
    const isServing = roles.some((role) => SERVING_ROLES.includes(role));
    return isServing ? this.#interrupt('failover', action) : action();
  }

  /** Allows requests to fail from the start of an action until the site works after it. */
  async #interrupt(
    kind: Interruption['kind'],
    action: (interruption: { startedAt: number }) => Promise<void>,
  ): Promise<void> {
    const interruption = { kind, startedAt: Date.now(), endedAt: Number.POSITIVE_INFINITY };
    this.#records.interruptions.push(interruption);
    try {
      await action(interruption);
      await this.#users.waitUntilServed();
      log(`the ${kind} is over`);
    } finally {
      interruption.endedAt = Date.now();
    }
  }
}
