// test/e2e/conformance/compose.test.ts compares the specs with those of `docker stack deploy`.
import { describe, expect, test } from 'vitest';
import { problemsIn, requestOf, stackOf } from '../../../test/support/compose-model.ts';
import { type ComposeCase, serviceCase, serviceKeySamples } from '../../../test/support/compose-projects.ts';
import { formatDiagnostic } from '../diagnostics.ts';
import { type MemoryFile, memoryFiles } from '../files.ts';
import { loadProject } from '../load/project.ts';
import { serviceKeys } from '../load/schema.ts';
import type { Stack } from './stack.ts';
import { translateProject } from './translate.ts';

const single = (text: string): ComposeCase => ({ files: { 'compose.yaml': text } });
const specIn = (stack: Stack, name = 'app') => stack.services.find(({ key }) => key === name)?.spec ?? {};
const specOf = (keys: string) => specIn(stackOf(serviceCase(keys)));
const containerOf = (keys: string) => specOf(keys).TaskTemplate?.ContainerSpec;
const problems = (project: ComposeCase) => problemsIn(() => stackOf(project));

describe('every key', () => {
  /** Describes the result without line numbers, which a sample shifts. */
  function outcome(keys: string): unknown {
    const project = serviceCase(keys);
    if (problems(project).length > 0) return 'rejected';
    const { notes, ...stack } = stackOf(project);
    return { stack, notes: notes.map(({ key, message }) => `${key} ${message}`).sort() };
  }

  test('has a sample', () => {
    expect(Object.keys(serviceKeySamples).sort()).toEqual([...Object.keys(serviceKeys), 'extends'].sort());
  });

  test('takes effect, produces a note or is an error', () => {
    const baseline = outcome('image: app');
    expect(baseline).not.toBe('rejected');
    for (const [key, samples] of Object.entries(serviceKeySamples)) {
      for (const sample of samples) {
        const keys = `${key}: ${sample}`;
        loadProject(requestOf(serviceCase(keys)));
        expect(outcome(keys), keys).not.toEqual(baseline);
      }
    }
  });
});

describe('services', () => {
  test.each([
    'labels: {ruche.hook.post-start: "login $OUTSIDE"}',
    'deploy: {labels: {ruche.http.host: a.example, ruche.http.port: 80, ruche.http.basic-auth: "admin:$OUTSIDE"}}',
    'deploy: {labels: [ruche.http.host=a.example, ruche.http.port=80, ruche.http.headers=Authorization $OUTSIDE]}',
  ])('the error for %s names the variable instead of its value', (keys) => {
    const [message] = problems(serviceCase(keys)).map(formatDiagnostic);
    expect(message).toContain('not the value that it gets from OUTSIDE');
    expect(message).not.toContain('outside');
  });

  test.each([
    ['tty: true', undefined],
    ['restart: no', { Condition: 'none' }],
    ['restart: unless-stopped', { Condition: 'any' }],
    ['restart: on-failure:3', { Condition: 'on-failure', MaxAttempts: 3 }],
    ['restart: always\ndeploy: {restart_policy: {condition: none}}', { Condition: 'none' }],
  ])('derives the restart policy from %j', (keys, policy) => {
    expect(specOf(keys).TaskTemplate?.RestartPolicy).toEqual(policy);
  });

  test.each([
    ['ports: ["80:80"]\nvolumes: [data:/a:ro, ./token:/b]\ntmpfs: /tmp', 'start-first'],
    ['volumes: [data:/a]', undefined],
    ['volumes: [/a:/a]', undefined],
    ['ports: [{target: 80, published: 80, mode: host}]', undefined],
    ['network_mode: host', undefined],
    ['deploy: {update_config: {failure_action: rollback}}', 'start-first'],
    ['deploy: {update_config: {order: stop-first}}', 'stop-first'],
    ['volumes: [data:/a]\ndeploy: {update_config: {delay: 1s}}', undefined],
    ['deploy: {update_config: {delay: 1s}, labels: {ruche.unreachable.action: stop}}', undefined],
  ])('chooses the update order for %j', (keys, order) => {
    expect(specOf(keys).UpdateConfig?.Order).toBe(order);
  });

  test.each([
    ['deploy: {update_config: {failure_action: rollback}}', 'start-first'],
    ['deploy: {rollback_config: {parallelism: 0}}', 'start-first'],
    ['deploy: {rollback_config: {order: stop-first}}', 'stop-first'],
    ['deploy: {rollback_config: {delay: 1s}, update_config: {order: stop-first}}', undefined],
    ['volumes: [data:/a]\ndeploy: {rollback_config: {delay: 1s}}', undefined],
  ])('chooses the rollback order for %j', (keys, order) => {
    expect(specOf(keys).RollbackConfig?.Order).toBe(order);
  });

  test('orders services by their dependencies, and makes a job of one that must complete', () => {
    const stack = stackOf(serviceCase('depends_on: {other: {condition: service_completed_successfully}}'));
    expect(stack.services).toMatchObject([
      { key: 'other', spec: { Mode: { ReplicatedJob: {} }, TaskTemplate: { RestartPolicy: { Condition: 'none' } } } },
      { key: 'app', dependsOn: [{ service: 'other', condition: 'completed', isRequired: true }] },
    ]);
  });

  test('lets replicas share a container name, as docker stack deploy does', () => {
    const { Networks } = specOf('container_name: fixed\ndeploy: {replicas: 2}').TaskTemplate ?? {};
    expect(Networks?.[0]?.Aliases).toEqual(['app', 'fixed']);
  });

  test('warns about the mode of a tmpfs without a leading zero', () => {
    const warningsFor = (mode: string) =>
      stackOf(serviceCase(`volumes: [{type: tmpfs, target: /a, tmpfs: {mode: ${mode}}}]`))
        .notes.filter(({ level }) => level === 'warning')
        .map(({ message }) => message);
    expect(warningsFor('1777')).toEqual(['The decimal number 1777 is the mode 03361. Write 01777.']);
    expect(warningsFor('01777')).toEqual([]);
  });

  test('makes aliases of container names and links', () => {
    const stack = stackOf(serviceCase('container_name: fixed\nlinks: ["other:db"]'));
    expect(['app', 'other'].map((key) => specIn(stack, key).TaskTemplate?.Networks)).toEqual([
      [{ Target: 'shop_default', Aliases: ['app', 'fixed'] }],
      [{ Target: 'shop_default', Aliases: ['other', 'db'] }],
    ]);
  });

  test('makes an overlay network of a bridge network', () => {
    const { networks } = stackOf(single('services: {app: {image: a}}\nnetworks: {default: {driver: bridge}}'));
    expect(networks).toMatchObject([{ name: 'shop_default', spec: { Driver: 'overlay' } }]);
  });

  test('names the image of a build, and keeps build secrets out of the cluster', () => {
    const { services, secrets } = stackOf(serviceCase('image: !reset null\nbuild: {secrets: [token]}'));
    const location = { file: 'compose.yaml', line: 4, key: 'services.app.build' };
    const build = {
      image: 'shop-app:latest',
      location,
      context: '/shop',
      secrets: [{ id: 'token', file: '/shop/token' }],
    };
    expect([services[0]?.build, secrets]).toEqual([{ ...build, dockerfile: 'Dockerfile' }, []]);
  });

  test('translates the keys that docker stack deploy ignores', () => {
    const keys =
      'cpu_quota: 50000\nmem_limit: 1g\ngroup_add: [44]\nsecurity_opt: [no-new-privileges]\ntmpfs: /t:size=1k,mode=700';
    expect(specOf(keys).TaskTemplate).toMatchObject({
      Resources: { Limits: { NanoCPUs: 5e8, MemoryBytes: 2 ** 30 } },
      ContainerSpec: {
        Groups: ['44'],
        Privileges: { NoNewPrivileges: true },
        Mounts: [{ Type: 'tmpfs', Target: '/t', TmpfsOptions: { SizeBytes: 1024, Mode: 0o700 } }],
      },
    });
    expect(containerOf('entrypoint: []\ncommand: a b')?.Command).toEqual(['a', 'b']);
  });

  test('keeps Swarm templates, and escapes other braces', () => {
    expect(containerOf('environment: ["A={{.Task.Slot}}", "B={{ level }}"]')?.Env).toEqual([
      'A={{.Task.Slot}}',
      'B={{"{{"}} level }}',
    ]);
  });
});

describe('volumes', () => {
  const sharing = (volume: string, keys = '') =>
    single(
      `services: {a: {image: a, volumes: [data:/a], ${keys}}, b: {image: b, volumes: [data:/b:ro], ${keys}}}\nvolumes: {data: ${volume}}`,
    );

  test('ties a service to its local volumes and writable host paths, unless the file decides', () => {
    const affinity = (keys: string) => specOf(keys).Labels?.['ruche.volume.affinity'];
    expect(affinity('volumes: [data:/a]')).toBe('require');
    expect(affinity('volumes: [data:/a:ro]')).toBe('require');
    expect(affinity('volumes: [/srv/app:/a]')).toBe('require');
    expect(affinity('volumes: [/srv/app:/a:ro, /var/run/docker.sock:/b, /etc/localtime:/c]')).toBeUndefined();
    expect(affinity('volumes: [/srv/app:/a]\ndeploy: {labels: [ruche.volume.ignore=/a]}')).toBeUndefined();
    expect(affinity('volumes: [data:/a]\ndeploy: {labels: [ruche.volume.affinity=none]}')).toBe('none');
  });

  test('rejects a volume that is a relative bind mount', () => {
    const volume = '{driver: local, driver_opts: {type: none, o: bind, device: ./data}}';
    const project = single(`services: {a: {image: a, volumes: [data:/a]}}\nvolumes: {data: ${volume}}`);
    expect(problems(project)).toMatchObject([{ cause: 'relative-bind-mount', line: 2 }]);
  });

  const companions = (project: ComposeCase) =>
    stackOf(project).services.map(({ spec }) => spec.Labels?.['ruche.placement.with']);

  test('keeps the readers of a host path with its writer, but not with each other', () => {
    const project = `
services:
  a: {image: a, volumes: ["/srv/app/static:/x:ro"]}
  b: {image: a, volumes: ["/srv/app:/x"]}
  c: {image: a, volumes: ["/srv/fonts:/x:ro"]}
  d: {image: a, volumes: ["/srv/fonts:/x:ro"]}`;
    expect(companions(single(project))).toEqual(['a,b', 'a,b', undefined, undefined]);
  });

  test('keeps the services that share a local volume on one node', () => {
    expect(companions(sharing('{}'))).toEqual(['a,b', 'a,b']);
    expect(companions(sharing('{driver_opts: {type: nfs, device: ":/a"}}'))).toEqual([undefined, undefined]);
  });

  test('gives the node that one service names for a shared volume to all its writers', () => {
    const naming = (a: string, b: string) =>
      single(`services:
  a: {image: a, volumes: [xs:/x], deploy: {labels: {${a}}}}
  b: {image: a, volumes: [xs:/x], deploy: {labels: {${b}}}}
  c: {image: a, volumes: ["xs:/x:ro"]}
volumes: {xs: {}}`);
    const { services } = stackOf(naming('', 'ruche.volume.nodes: node3'));
    expect(services.map(({ spec }) => spec.Labels?.['ruche.volume.nodes'])).toEqual(['node3', 'node3', undefined]);
    const conflict = problems(naming('ruche.volume.nodes: node2', 'ruche.volume.nodes: node3'));
    expect(JSON.stringify(conflict)).toContain('must name the same node');
  });

  test('forms one group from a chain of shared volumes, and keeps the rules of the file', () => {
    const project = single(`services:
  a: {image: a, volumes: [xs:/x], deploy: {labels: {ruche.placement.with: "d:prefer"}}}
  b: {image: a, volumes: [xs:/x, ys:/y]}
  c: {image: a, volumes: ["ys:/y:ro"]}
  d: {image: a}
volumes: {xs: {}, ys: {}}`);
    expect(companions(project)).toEqual(['d:prefer,a,b,c', 'a,b,c', 'a,b,c', undefined]);
  });

  test('lets global services share the volume of each node, and keeps other services beside them', () => {
    expect(companions(sharing('{}', 'deploy: {mode: global}'))).toEqual([undefined, undefined]);
    const mixed = single(`services:
  a: {image: a, volumes: [xs:/x], deploy: {mode: global}}
  b: {image: a, volumes: [xs:/x]}
volumes: {xs: {}}`);
    expect(companions(mixed)).toEqual([undefined, 'a']);
    expect(
      stackOf(mixed)
        .notes.map(({ message }) => message)
        .join(),
    ).toContain('sees only the copy of its own node');
  });
});

describe('files', () => {
  function mounting(mount: string, contents: Record<string, MemoryFile>) {
    const compose = { content: `services: {app: {image: a, volumes: ["${mount}"]}}` };
    const entries = Object.entries({ 'compose.yaml': compose, ...contents });
    const files = memoryFiles(entries.map(([name, file]) => [`/shop/${name}`, file]));
    return translateProject(loadProject({ files, variables: new Map(), workingDirectory: '/shop' }), files);
  }

  test('reads secrets and configs from files, variables and content', () => {
    const { secrets, configs } = stackOf({
      variables: { KEY: 'variable' },
      files: {
        file: 'file',
        'compose.yaml': `services: {app: {image: a, secrets: [a, b], configs: [c]}}
secrets: {a: {file: file}, b: {environment: KEY}}
configs: {c: {content: "$KEY!"}}`,
      },
    });
    const contents = [...secrets, ...configs].map((each) => each.kind === 'managed' && Buffer.from(each.content));
    expect(contents.map(String)).toEqual(['file', 'variable', 'variable!']);
  });

  test('warns that a mounted file becomes read-only', () => {
    const notices = (mount: string) =>
      mounting(mount, { file: { content: 'a' } }).notes.filter(({ level }) => level === 'notice');
    expect([notices('./file:/a').length, notices('./file:/a:ro').length]).toEqual([1, 0]);
  });
});

describe('problems', () => {
  test('never publishes a port more widely than the file says', () => {
    expect(problems(serviceCase('ports: ["[::1]:80-90:80-90"]'))[0]).toMatchObject({ cause: 'unsupported' });
    expect(specOf('ports: ["0.0.0.0:80:80", "[::]:80:80"]').EndpointSpec?.Ports).toHaveLength(1);
  });

  test('reports all problems, each at its key', () => {
    const found = problems(serviceCase('uts: host\nvolumes_from: [other]\ncap_add: [FLY]'));
    expect(found.map(({ cause, line, key }) => `${line} ${key} ${cause}`)).toEqual([
      '4 services.app.uts unsupported',
      '5 services.app.volumes_from unsupported',
      '6 services.app.cap_add invalid',
    ]);
  });

  test('rejects two services that publish the same port', () => {
    const project = single('services: {a: {image: a, ports: ["80:1"]}, b: {image: b, ports: ["80:2"]}}');
    expect(problems(project).map(formatDiagnostic)).toEqual([
      'compose.yaml:1: services.b.ports: the service a also publishes port 80/tcp',
    ]);
  });

  test('bounds what many references to one large definition produce', () => {
    const mounts = Array.from({ length: 100 }, (_, index) => `data:/${index}`);
    const volume = `{labels: {a: ${'a'.repeat(500_000)}}}`;
    const project = single(`services: {a: {image: a, volumes: [${mounts}]}}\nvolumes: {data: ${volume}}`);
    expect(problems(project)).toMatchObject([{ cause: 'too-large' }]);
  });
});

test('gives valid and distinct names to everything that Compose accepts', () => {
  const keys = ['a.b', 'a-b', '_c', 'd_', `${'e'.repeat(62)}1`, `${'e'.repeat(62)}2`];
  const each = (define: (key: string) => object) => Object.fromEntries(keys.map((key) => [key, define(key)]));
  const services = each((key) => ({ image: 'app', networks: [key], configs: [key], volumes: ['a.b:/data'] }));
  const project = {
    services,
    networks: each(() => ({})),
    configs: each(() => ({ content: 'x' })),
    volumes: { 'a.b': {} },
  };
  const stack = stackOf(single(JSON.stringify(project)));
  expect(new Set(stack.services.map(({ spec }) => spec.Name)).size).toBe(keys.length);
  for (const key of keys) expect(specIn(stack, key).TaskTemplate?.Networks?.[0]?.Aliases).toEqual([key]);
});

test('creates a secret that only a route uses, and does not mount it', () => {
  const labels = { 'ruche.http.host': 'a.test', 'ruche.http.port': '80', 'ruche.http.tls': 'secret:shop_site' };
  const project = {
    name: 'shop',
    services: { app: { image: 'app', deploy: { labels } } },
    secrets: { site: { file: 'site.pem' } },
  };
  const stack = stackOf({ files: { 'compose.yaml': JSON.stringify(project), 'site.pem': 'key' } });
  expect(stack.secrets).toMatchObject([{ kind: 'managed', name: 'shop_site' }]);
  expect(specIn(stack).TaskTemplate?.ContainerSpec?.Secrets).toBeUndefined();
});

test.each([
  'pre_stop: [{command: id, privileged: true}]',
  `labels: {ruche.hook.pre-stop: '[{"Cmd":["id"],"Privileged":true}]'}`,
])('a hook cannot have more privileges than its container: %s', (keys) => {
  expect(problems(serviceCase(keys))).toHaveLength(1);
});

test.each([
  ['restart: "no"', 1],
  ['deploy: {restart_policy: {condition: none}}', 1],
  ['restart: on-failure', 0],
])('a health check with %s has %i warnings that it can stop the service permanently', (policy, count) => {
  const { notes } = stackOf(single(`services: {app: {image: a, healthcheck: {test: check}, ${policy}}}`));
  expect(notes.filter(({ message }) => message.includes('starts no other'))).toHaveLength(count);
});
