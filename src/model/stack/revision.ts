import type { Author } from '../access/grant.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { PayloadKind } from '../secret/payload.ts';
import type { ImagePin, PullCredentials } from '../spec/image.ts';
import type { NetworkSpec } from '../spec/network.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import type { CheckoutRecord } from './checkout.ts';
import { stackId } from './stack.ts';

export const dependencyConditions = ['started', 'healthy', 'completed'] as const;

export interface ServiceDependency {
  /** The name of an earlier service of the revision. */
  readonly Service: string;
  readonly Condition: (typeof dependencyConditions)[number];
  /** If all services that wait for a job set this, its failure only causes a note. */
  readonly Optional?: true;
  /** The dependent service restarts whenever the tasks of the other service are replaced. */
  readonly Restart?: true;
}

export interface RevisionService {
  /** The spec in its stored form, which refers to other objects by ID. A deployment writes it without accepting it again. */
  readonly Spec: ServiceSpec;
  readonly DependsOn: readonly ServiceDependency[];
  /** The image that the tag stood for. If it is not known at submission, it is added when the deployment ends. */
  readonly Pin?: ImagePin;
  readonly Credentials?: PullCredentials;
}

export interface RevisionNetwork {
  readonly ID: string;
  readonly Name: string;
  /** An external network has no spec. The stack never creates or removes it. */
  readonly Spec?: NetworkSpec;
}

/** The version of a secret or config that a revision uses. */
export interface RevisionPayload {
  readonly Kind: PayloadKind;
  readonly ID: string;
  /** The name of this version. */
  readonly Name: string;
  /** The stack never removes an external secret or config. */
  readonly External?: true;
}

/** The names of the variables whose values are in each command and label of a service. A key is a field of a plan, such as `labels.token`. */
export type VariableFields = Readonly<Record<string, readonly string[]>>;

/** What the manager has recorded about the files and variables of a revision. See docs/design/checkouts.md. */
export interface RevisionInputs {
  /** The keys of the inputs, grouped by their authors. Administrators are not listed. */
  readonly Groups: ReadonlyArray<{ readonly Authors: readonly Author[]; readonly Keys: readonly string[] }>;
  /** The generation of the stack's variables with which all services were deployed, or 0. */
  readonly VariablesGeneration: number;
  /** The names of the variables that had a value, from any source. It is absent if a client or manager before version 0.6 was involved. */
  readonly VariablesWithValues?: readonly string[];
  /** By the name of the service. A service has no entry if a client or manager before version 0.6 has deployed it. */
  readonly VariableFields?: Readonly<Record<string, VariableFields>>;
  /** What the stored Compose files gave for each service that has manual changes in this revision, or was removed manually. */
  readonly DeclaredSpecs?: Readonly<Record<string, ServiceSpec>>;
}

/** Everything that a revision runs. It contains registry credentials and variables, so clients must not receive it as it is. */
export interface RevisionContent {
  /** Each service follows the services that it depends on. */
  readonly Services: readonly RevisionService[];
  readonly Networks: readonly RevisionNetwork[];
  readonly Payloads: readonly RevisionPayload[];
  readonly Checkout?: CheckoutRecord;
  readonly Inputs?: RevisionInputs;
}

/** The content of a revision is stored apart from its stack, because a deployment rewrites the stack at every step. */
export interface StackRevision extends Meta {
  /** The result of `stackRevisionId`. */
  readonly ID: string;
  readonly Spec: { readonly Stack: string; readonly Number: number };
  readonly Internal: InternalMeta & { readonly Content: RevisionContent };
}

export const stackRevisionId = (stack: string, number: number): string => `${stackId(stack)}:${number}`;

export const stackRevisionKind: Kind<StackRevision> = { indexes: {} };
