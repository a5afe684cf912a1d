// Compose restarts a container where Ruche replaces it. This compares what containers observe about themselves across such events.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { runInContainer, writeProjectFile } from '../../support/compose/project-directory.ts';
import {
  FACTS,
  IDENTITIES,
  observerScript,
  SELF_OBSERVER_DOCKERFILE,
  SELF_OBSERVERS,
  selfObserverProject,
} from '../../support/compose/self-observer.ts';
import { hasMicromamba, requiresMicromamba } from '../../support/conda.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import {
  REFERENCE_DOCKER_TIMEOUT_MS,
  type ReferenceDocker,
  requiresReferenceDocker,
  startReferenceDocker,
} from '../../support/reference-docker.ts';

type Event = 'deployment' | 'crash' | 'restart' | 'reboot' | 'release';

interface Difference {
  readonly event: Event;
  readonly service: string;
  readonly fact: string;
  readonly compose: string | undefined;
  readonly ruche: string | undefined;
}

/** The intended differences, by the subject of their row in docs/reference/compose.md. */
const DOCUMENTED: Readonly<Record<string, (difference: Difference) => boolean>> = {
  'The files of a container after a crash, a restart or a reboot': ({ fact, ruche }) =>
    fact === 'starts in its own files' && ruche === '1',
  'A generated hostname': ({ fact, service, event, ruche }) => {
    const isReplaced = service === 'stateless' && ruche === 'new';
    const outlivesRelease = service === 'stateful' && event === 'release' && ruche === 'kept';
    return fact === 'hostname' && (isReplaced || outlivesRelease);
  },
  'The name server in `/etc/resolv.conf`': ({ fact, ruche }) =>
    fact === 'name servers' && ruche === 'nameserver 169.254.255.53',
  'The MTU': ({ fact, compose, ruche }) => fact === 'MTU' && Number(ruche) < Number(compose),
  'User IDs': ({ fact }) => ['user namespace', 'owner of /dev/null', 'mounted devices'].includes(fact),
};

/** Reads the facts from the containers of one system, and remembers enough to notice their restarts. */
class Observer {
  readonly #socket: string;
  readonly #startTimes = new Map<string, string>();
  readonly #identities = new Map<string, string>();

  constructor(socket: string) {
    this.#socket = socket;
  }

  /** Kills the main process of each container from outside the engine. */
  async crash(): Promise<void> {
    for (const service of SELF_OBSERVERS) process.kill(Number(await this.#inspect(service, 'Pid')), 'SIGKILL');
  }

  /** Waits until a service has started since the last call, and returns its facts by their names. */
  async observe(service: string): Promise<Map<string, string>> {
    const startTime = await waitFor(`${service} has started again`, async () => {
      const current = await this.#inspect(service, 'StartedAt');
      return current !== this.#startTimes.get(service) && current;
    });
    this.#startTimes.set(service, startTime);
    await runInContainer(this.#socket, `observer=${service}`, 'until test -e /memory/ready; do sleep 0.1; done');
    const facts = await this.#run(service, FACTS);
    for (const [name, value] of await this.#run(service, IDENTITIES)) {
      const key = `${service}/${name}`;
      facts.set(name, value === this.#identities.get(key) ? 'kept' : 'new');
      this.#identities.set(key, value);
    }
    return facts;
  }

  /** Returns a field of the container's state, or undefined unless the service has exactly one running container. */
  async #inspect(service: string, field: string): Promise<string | undefined> {
    const docker = (...args: string[]) => succeed('docker', ['-H', `unix://${this.#socket}`, ...args]);
    const id = await docker('ps', '-q', '--filter', `label=observer=${service}`, '--filter', 'status=running');
    return /^\w+$/.test(id) ? await docker('inspect', '--format', `{{.State.${field}}}`, id) : undefined;
  }

  async #run(service: string, commands: Readonly<Record<string, string>>): Promise<Map<string, string>> {
    const output = await runInContainer(this.#socket, `observer=${service}`, observerScript(commands));
    const rows = output.split('\n').map((line) => line.split('\t'));
    return new Map(rows.map(([name = '', value = '']) => [name, value.slice(0, -1).trim()]));
  }
}

describe('next to Docker Compose', hasMicromamba ? requiresReferenceDocker : requiresMicromamba, () => {
  let root: string;
  let swarm: LabSwarm;
  let reference: ReferenceDocker;
  const { ruche, docker } = commandsOn(() => swarm.socketOf('node1'));
  const referenceDocker = (line: string) => succeed('docker', line.split(' '), { env: reference.env });

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-restarts-'));
    reference = await startReferenceDocker('restarts');
    swarm = await LabSwarm.up(`restarts-${process.pid}`, { managers: 1, workers: 0, heartbeat: 'long' });
    const context = dirname(writeProjectFile(root, 'image/Dockerfile', SELF_OBSERVER_DOCKERFILE));
    const build = `build --network=none -t self-observer ${context}`;
    await Promise.all([docker(build), referenceDocker(build)]);
  }, REFERENCE_DOCKER_TIMEOUT_MS);
  afterAll(async () => {
    await Promise.all([swarm?.down(), reference?.dockerd.stop()]);
    rmSync(root, { recursive: true, force: true });
  });

  test('containers observe the same about themselves after a crash, a restart, a reboot and a release', async () => {
    const [ours, theirs] = [new Observer(swarm.socketOf('node1')), new Observer(reference.dockerd.socket)];
    const file = join(root, 'shop/compose.yaml');
    const differences: Difference[] = [];

    async function compareAfter(event: Event, ...actions: ReadonlyArray<Promise<unknown>>): Promise<void> {
      await Promise.all(actions);
      for (const service of SELF_OBSERVERS) {
        const [actual, expected] = await Promise.all([ours.observe(service), theirs.observe(service)]);
        expect([...expected.keys()]).toEqual(Object.keys({ ...FACTS, ...IDENTITIES }));
        expect([...expected.values()].join('\n')).not.toMatch(/not found|No such file|foreign/);
        for (const [fact, compose] of expected)
          if (actual.get(fact) !== compose)
            differences.push({ event, service, fact, compose, ruche: actual.get(fact) });
      }
    }

    function deploy(release: number): Array<Promise<unknown>> {
      writeProjectFile(root, 'shop/compose.yaml', selfObserverProject(release));
      return [ruche(`deploy -f ${file} --pull never --yes`), referenceDocker(`compose -f ${file} up --detach`)];
    }

    await compareAfter('deployment', ...deploy(1));
    await compareAfter('crash', ours.crash(), theirs.crash());
    const restarts = SELF_OBSERVERS.map((service) => ruche(`restart shop_${service}`));
    await compareAfter('restart', ...restarts, referenceDocker(`compose -f ${file} restart`));
    await Promise.all([labOk(['kill', '--lab', swarm.lab.name, 'node1']), reference.dockerd.shutDown()]);
    await compareAfter('reboot', swarm.start('node1'), reference.dockerd.restart());
    await compareAfter('release', ...deploy(2));

    const rules = Object.entries(DOCUMENTED);
    expect(differences.filter((difference) => !rules.some(([, covers]) => covers(difference)))).toEqual([]);
    const page = readFileSync('docs/reference/compose.md', 'utf8');
    for (const [subject, covers] of rules) {
      expect(page).toContain(`\n| ${subject} |`);
      expect(differences.some(covers), `"${subject}" still differs`).toBe(true);
    }
  });
});
