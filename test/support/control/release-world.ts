import { stackRequestOf } from '../../../src/compose/index.ts';
import { autoscaleJob } from '../../../src/control/services/autoscale/job.ts';
import { stackOf } from '../compose-model.ts';
import { type App, composeServices, type Project } from '../ingress/random-releases.ts';
import { RouteWorld } from './route-world.ts';

export function imageOf({ version, port, startsLate, hasProbe, defect }: App): string {
  return [`app:${version}`, port, startsLate && 'late', hasProbe && 'probed', defect].filter(Boolean).join('-');
}

/** A cluster that deploys generated projects from their Compose files. Each also has the unrouted service `mail`. */
export class ReleaseWorld extends RouteWorld {
  readonly #autoscaler = autoscaleJob(() => Promise.reject(new Error('the test supplies the samples')));

  /** Submits a project, and returns the warnings of its plan. */
  release(project: Project): string {
    const generated = composeServices(project, {
      app: (app) => ({ image: this.#defineImage(app) }),
      job: (fails) => ({ image: fails ? 'job:bad' : 'job:1' }),
    });
    const file = JSON.stringify({ name: 'shop', services: { ...generated, mail: { image: 'mail:1' } } });
    const { Services = [], ...rest } = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
    return this.start(Services, { ...rest, TimeoutSeconds: 40 })
      .warnings.map(({ message }) => message)
      .join('\n');
  }

  /** Makes `mail` crash from now on. */
  breakMail(): void {
    this.agents.setBehavior('mail:1', { exitsAfterMs: 1_000, exitCode: 1 });
    for (const task of this.running(this.named('mail').ID)) this.agents.exit(task, 1);
    this.run(10);
  }

  /** Gives the autoscaler a sample in which every task uses this much CPU. */
  autoscale(nanoCpus: number): void {
    const usage = { get: () => ({ cpu: nanoCpus, memory: 0 }) };
    const result = new Map(Array.from(this.view.list('node'), ({ ID }) => [ID, usage]));
    for (const id of this.#autoscaler.keys(this.view)) {
      const context = { now: this.clock.now(), random: this.random };
      const transaction = this.#autoscaler.record(this.view, id, { kind: 'succeeded', result }, context);
      if (transaction !== undefined) this.apply([transaction]);
    }
  }

  #defineImage(app: App): string {
    const { port, startsLate, hasProbe, defect } = app;
    this.agents.setBehavior(imageOf(app), {
      ports: defect === 'closed-port' ? [] : [port],
      ...(startsLate && { startMs: 12_000 }),
      ...(hasProbe && { readiness: defect === 'never-ready' ? 'pending' : 'passing' }),
      ...(defect === 'crash' && { exitsAfterMs: 0, exitCode: 1 }),
    });
    return imageOf(app);
  }
}
