/** Random edits of a Compose file. The same ones run against the control loops and on a lab. */
import type { Random } from '../../../src/base/index.ts';
import { routeLabels } from './records.ts';

const ADDRESSES = ['a.test/', '*.c.test/', 'a.test/api', 'b.test/', 'www.c.test/'];
export const URLS = ['a.test/', 'a.test/api', 'b.test/', 'www.c.test/', 'other.c.test/'];
const KEYS = ['w', 'x', 'y', 'z'];
const OPTIONS = ['startsLate', 'hasProbe', 'hasCanary', 'isAutoscaled', 'stopsFirst', 'awaitsPrevious'] as const;

export interface App extends Partial<Record<(typeof OPTIONS)[number], boolean>> {
  key: string;
  version: number;
  port: number;
  replicas: number;
  addresses: string[];
  publishedPort?: number;
  defect?: 'crash' | 'closed-port' | 'never-ready';
}

export interface Project {
  apps: App[];
  /** The last application waits for a `migration`. Nothing waits for a `failing` job, so it can end the release at any point. */
  job?: 'migration' | 'failing' | undefined;
}

export function initialProject(): Project {
  const app = { version: 0, port: 80, replicas: 1 };
  return {
    apps: [
      { ...app, key: 'x', addresses: ['a.test/'], publishedPort: 8080 },
      { ...app, key: 'y', addresses: ['*.c.test/'] },
    ],
  };
}

/** Returns the project after a few edits. One release in three is broken. */
export function editProject(current: Project, version: number, random: Random): Project {
  const project = structuredClone(current);
  const { apps } = project;
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)] as T;
  const freeKey = () => pick(KEYS.filter((key) => apps.every((app) => app.key !== key)));
  const assign = (address: string, owner: App | undefined) => {
    for (const app of apps) app.addresses = app.addresses.filter((each) => each !== address);
    owner?.addresses.push(address);
  };
  const edits: Array<(app: App) => unknown> = [
    (app) => Object.assign(app, { version }),
    (app) => Object.assign(app, { version, port: pick([80, 81]) }),
    (app) => Object.assign(app, { replicas: pick([1, 2, 3]) }),
    (app) => Object.assign(app, { key: freeKey() }),
    (app) => assign(pick(ADDRESSES), app),
    () => assign(pick(ADDRESSES.slice(2)), undefined),
    () => ADDRESSES.map((address) => assign(address, pick(apps))),
    () => Object.assign(project, { job: project.job === undefined ? 'migration' : undefined }),
    () => apps.length < 3 && apps.push({ key: freeKey(), version, port: 80, replicas: 1, addresses: [] }),
    (app) => {
      if (apps.length === 1) return;
      apps.splice(apps.indexOf(app), 1);
      pick(apps).addresses.push(...app.addresses);
    },
    ...OPTIONS.map((option) => (app: App) => Object.assign(app, { version, [option]: !app[option] })),
  ];
  for (let count = 2 + random.below(5); count > 0; count--) pick(edits)(pick(apps));
  for (const app of apps) if (!allowsCanary(current, app)) app.hasCanary = false;
  if (random.below(3) > 0) return project;
  const defect = pick(['job', 'crash', 'closed-port', 'never-ready'] as const);
  if (defect === 'job') return { ...project, job: 'failing' };
  const victim = pick(apps.filter(({ addresses }) => addresses.length > 0));
  Object.assign(victim, { version, defect }, defect === 'never-ready' && { hasProbe: true });
  return project;
}

/** A canary is refused in an update that changes the published ports, or whether the service has routes. */
function allowsCanary(current: Project, app: App): boolean {
  const before = current.apps.find(({ key }) => key === app.key) ?? app;
  const endpointOf = ({ addresses, publishedPort, port }: App) => `${addresses.length > 0} ${publishedPort && port}`;
  return endpointOf(before) === endpointOf(app);
}

export function isBroken({ apps, job }: Project): boolean {
  return job === 'failing' || apps.some(({ defect }) => defect !== undefined);
}

/** Returns the addresses that can get the requests for a URL, the most specific one first. */
function addressesFor(url: string): string[] {
  return [url, url.replace(/api$/, ''), url.replace(/^\w+/, '*')];
}

/** Returns the application that must respond at a URL, if any. */
export function appAt({ apps }: Project, url: string): App | undefined {
  return addressesFor(url).flatMap((address) => apps.filter(({ addresses }) => addresses.includes(address)))[0];
}

/** Reports whether a plan announces an outage of the address that serves a URL before or after the release. */
export function warnsAbout(plan: string, url: string, current: Project, next: Project): boolean {
  const named = plan
    .split('\n')
    .filter((line) => /expect an outage|can fail until|no longer serve/.test(line))
    .filter((line) => isBroken(next) || !line.includes('is rolled back'))
    .flatMap((line) => line.split(/[ ,;]+/));
  return [current, next].some((project) => {
    const address = addressesFor(url).find((each) => appAt(project, url)?.addresses.includes(each));
    return address !== undefined && named.includes(address);
  });
}

/** The Compose keys that make a container behave as described. */
export interface Containers {
  app(app: App): object;
  job(fails: boolean): object;
}

/** Returns the key `services` of the project's Compose file. */
export function composeServices({ apps, job }: Project, containers: Containers): Record<string, object> {
  const services: Record<string, object> = {};
  if (job !== undefined) {
    const deploy = { mode: 'replicated-job', restart_policy: { condition: 'none' } };
    services.job = { ...containers.job(job === 'failing'), deploy };
  }
  for (const [index, app] of apps.entries()) {
    const previous = app.awaitsPrevious ? apps[index - 1] : undefined;
    services[app.key] = {
      ...containers.app(app),
      depends_on: {
        ...(previous && { [previous.key]: { condition: 'service_healthy' } }),
        ...(job === 'migration' && app === apps.at(-1) && { job: { condition: 'service_completed_successfully' } }),
      },
      ...(app.hasProbe && { labels: { 'ruche.probe.readiness': `http://:${app.port}/ready` } }),
      ...(app.publishedPort && { ports: [`0.0.0.0:${app.publishedPort}:${app.port}`] }),
      deploy: deployKeyOf(app),
    };
  }
  return services;
}

function deployKeyOf({ addresses, port, replicas, hasCanary, isAutoscaled, stopsFirst }: App): object {
  const labels = {
    ...(hasCanary && { 'ruche.update.canary': '1', 'ruche.update.promote': '3s' }),
    ...(isAutoscaled && { 'ruche.autoscale.max': '3', 'ruche.autoscale.cpu': '50', 'ruche.autoscale.window': '10s' }),
  };
  for (const [index, address] of addresses.entries()) {
    const [host = '', path] = address.split('/');
    const options = Object.entries({ host, path: `/${path}`, port, tls: 'off' });
    Object.assign(
      labels,
      routeLabels(Object.fromEntries(options.map(([name, value]) => [`r${index}.${name}`, value]))),
    );
  }
  return {
    labels,
    ...(isAutoscaled ? { resources: { reservations: { cpus: '0.05' } } } : { replicas }),
    ...(stopsFirst && { update_config: { order: 'stop-first' } }),
  };
}
