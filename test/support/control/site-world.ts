import { earlyVerdictJob } from '../../../src/control/stacks/deployment/comparison/early-verdict.ts';
import {
  combineResponses,
  type ExaminationPlan,
  type Examinations,
  queriesOf,
} from '../../../src/control/stacks/deployment/comparison/examine.ts';
import { releaseVerdictJob } from '../../../src/control/stacks/deployment/comparison/verdict.ts';
import { RequestHistories } from '../../../src/ingress/request-history.ts';
import {
  formatRouteRequest,
  isReady,
  type NodeExamination,
  type NodeId,
  type NodeQuery,
  type RevisionRecord,
  type Service,
  type ServiceId,
  servedRoutes,
  type Task,
} from '../../../src/model/index.ts';
import { OperationWorld } from './operation-world.ts';

/**
 * A cluster that compares each release with the one before it. Its first node has a proxy, which sends the visitors'
 * requests to the first route of each service, and remembers their outcomes with the real code.
 */
export class SiteWorld extends OperationWorld {
  /** The paths that visitors request in every second. */
  visits: readonly string[] = [];
  /** The statuses that those visitors have got. */
  readonly statuses: number[] = [];
  /** The addresses to which Ruche itself has sent requests. */
  readonly requested = new Set<string>();
  /** Whether no node responds to the manager's queries. */
  areNodesSilent = false;
  /** Whether all tasks listen only on the address of their hostname. */
  listensOnHostname = false;
  readonly #histories = new RequestHistories();
  readonly #jobs = [releaseVerdictJob, earlyVerdictJob].map((create) =>
    create(() => Promise.reject(new Error('the world responds in place of the nodes'))),
  );

  constructor() {
    super();
    this.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
    for (const { ID } of [...this.view.list('node')].slice(0, 1))
      this.changeNode(ID, (node) => ({
        ...node,
        Description: { ...node.Description, Internal: { Proxy: { Ports: [80] } } },
      }));
  }

  override examine(plan: ExaminationPlan): Examinations {
    const respond = ([nodeId, query]: readonly [NodeId, NodeQuery]) =>
      [nodeId, this.areNodesSilent ? 'its node does not respond' : this.#respond(query)] as const;
    return combineResponses(plan, new Map(Array.from(queriesOf(plan), respond)));
  }

  override finish(eachSecond?: () => void): RevisionRecord {
    return super.finish(() => {
      this.#endSecond();
      eachSecond?.();
    });
  }

  override step(): void {
    super.step();
    this.#endSecond();
  }

  /** Lets the visitors send their requests, and runs a round of each pending verdict. */
  #endSecond(): void {
    for (const service of [...this.view.list('service')])
      for (const [index, path] of this.visits.entries()) this.#visit(service, path, index);
    for (const job of this.#jobs)
      for (const key of job.keys(this.view)) {
        const plan = job.input(this.view, key);
        const outcome = plan && ({ kind: 'succeeded', result: this.examine(plan) } as const);
        this.commit(outcome && job.record(this.view, key, outcome, this.context));
      }
  }

  #visit(service: Service, path: string, index: number): void {
    const [route] = servedRoutes(service);
    if (route === undefined) return;
    const serving = this.#servingTasks(service.ID);
    const task = serving[index % serving.length];
    const status = task === undefined ? 503 : this.agents.respond(task, path);
    this.statuses.push(status);
    const text = `client=10.0.0.1 scheme=http method="GET" host="a.test" path="${path}" status=${status}`;
    this.#histories.record({ backend: service.ID + route.Name, server: task?.ID ?? '<NOSRV>', status, text }, this.now);
  }

  #servingTasks(id: ServiceId): Task[] {
    return this.live(id).filter(({ Status }) => isReady(Status));
  }

  #respond({ tasks, trafficOf }: NodeQuery): NodeExamination {
    const examined = tasks.map(({ taskId, requests, publishedPorts, includesReadiness }) => {
      const task = this.view.get('task', taskId) as Task;
      for (const request of requests) this.requested.add(formatRouteRequest(request));
      const ports = [...this.agents.exposedPorts(task), ...publishedPorts];
      const isOnHostname = this.listensOnHostname;
      const listening = publishedPorts.filter((port) => this.agents.listensOn(task, port));
      return {
        hasHealthCheck: false,
        isListening: ports.some((port) => this.agents.listensOn(task, port)),
        openPorts: isOnHostname ? [] : listening,
        singleAddressPorts: isOnHostname ? listening : [],
        responses: requests.map(({ Path }) => this.agents.respond(task, Path)),
        ...(includesReadiness && { readinessStatus: this.agents.respond(task, '/') }),
      };
    });
    const traffic = trafficOf.flatMap((serviceId) => {
      const servers = new Set(this.#servingTasks(serviceId).map(({ ID }) => ID));
      return servedRoutes(this.service(serviceId)).map(({ Name }) => {
        return { serviceId, route: Name, requests: this.#histories.read(serviceId + Name, servers, this.now) };
      });
    });
    return { tasks: examined, traffic };
  }
}
