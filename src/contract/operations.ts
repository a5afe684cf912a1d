import type { Static, TSchema } from 'typebox';
import { accessOperations } from './access.ts';
import { auditOperations } from './audit.ts';
import { cloneOperations } from './clones.ts';
import { clusterOperations } from './cluster.ts';
import { cronOperations } from './cron.ts';
import { historyOperations } from './history.ts';
import { imageOperations } from './images.ts';
import { logOperations } from './logs.ts';
import { notificationOperations } from './notifications.ts';
import { protectionOperations } from './protection.ts';
import { recoveryOperations } from './recovery.ts';
import { rotationOperations } from './rotation.ts';
import { runOperations } from './runs.ts';
import { stackOperationEndpoints } from './stack-operations.ts';
import { stackOperations } from './stacks.ts';
import { trashedPayloadOperations } from './trashed-payloads.ts';
import { volumeOperations } from './volumes.ts';

/** All endpoints of Ruche's own API. */
export const operations = {
  ...accessOperations,
  ...auditOperations,
  ...cloneOperations,
  ...clusterOperations,
  ...cronOperations,
  ...historyOperations,
  ...imageOperations,
  ...logOperations,
  ...notificationOperations,
  ...rotationOperations,
  ...trashedPayloadOperations,
  ...runOperations,
  ...stackOperations,
  ...stackOperationEndpoints,
  ...volumeOperations,
  ...recoveryOperations,
  ...protectionOperations,
};

export type V1Endpoint = keyof typeof operations;
export type OperationOf<E extends V1Endpoint> = (typeof operations)[E];

type BodyOf<Operation, Part extends string> =
  Operation extends Record<Part, infer Schema extends TSchema> ? Static<Schema> : undefined;
export type RequestOf<E extends V1Endpoint> = BodyOf<OperationOf<E>, 'request'>;
export type ResponseOf<E extends V1Endpoint> = BodyOf<OperationOf<E>, 'response'>;

/** A value whose JSON encoding is a `T`. Its lists can be read-only, and its optional fields can be `undefined`. */
export type Encodable<T> = T extends string | number
  ? T
  : { readonly [Key in keyof T]: Encodable<T[Key]> | (undefined extends T[Key] ? undefined : never) };
