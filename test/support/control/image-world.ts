import { expect } from 'vitest';
import { type ServiceRequest, serviceCreation, serviceRollback, serviceUpdate } from '../../../src/control/index.ts';
import { type ImagePin, pinOf, type Service, type ServiceSpec } from '../../../src/model/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { World } from './world.ts';

const digest = (digit: string) => `sha256:${digit.repeat(64)}`;
export const clusterPin = (digit: string): ImagePin => ({ Source: 'cluster', Images: [{ ID: digest(digit) }] });
export const registryPin = (digit: string): ImagePin => ({ Source: 'registry', Digest: digest(digit) });

type KnownImage = Pick<ServiceRequest, 'pin' | 'latestPin'>;

/** Long enough for a rolling update of a few tasks, in seconds. */
const ROLLOUT_SECONDS = 60;

/** A cluster of two nodes with one service, `web`, which is written through the same functions as in the API. */
export class ImageWorld extends World {
  readonly #random = new SeededRandom(56);

  constructor() {
    super();
    this.addNodes(2);
  }

  get writeContext() {
    return { now: this.view.storeTime, random: this.#random };
  }

  stored(): Service {
    return this.view.byName('service', 'web')[0] ?? expect.unreachable('no service');
  }

  create(Image: string, known: KnownImage = {}, rest: ServiceSpec = {}): void {
    const Mode = { Replicated: { Replicas: 2 } };
    const spec = { Name: 'web', Mode, TaskTemplate: { ContainerSpec: { Image } }, ...rest };
    const request = { spec, credentials: undefined, permissions: undefined, ...known };
    this.rollOut(serviceCreation(this.view, request, this.writeContext).transaction);
  }

  /** Returns the warnings. */
  update(change: (spec: ServiceSpec) => ServiceSpec, known: KnownImage = {}): readonly string[] {
    const request = { spec: change(this.stored().Spec), credentials: undefined, permissions: undefined, ...known };
    const { transaction, warnings } = serviceUpdate(this.view, this.stored(), request, this.writeContext);
    this.rollOut(transaction);
    return warnings.map(({ message }) => message);
  }

  rollBack(): void {
    this.rollOut(serviceRollback(this.view, this.stored(), this.view.storeTime).transaction);
  }

  rollOut(transaction: Transaction): void {
    this.apply([transaction]);
    this.run(ROLLOUT_SECONDS);
  }

  runningIds(): string[] {
    return this.running(this.stored().ID).map(({ ID }) => ID);
  }

  /** Returns the pin in the template of each running task. */
  runningPins(): ReadonlyArray<ImagePin | undefined> {
    return this.running(this.stored().ID).map(({ ServiceID, Internal }) =>
      pinOf(this.view.template(ServiceID, Internal.SpecVersion)?.Image),
    );
  }
}
