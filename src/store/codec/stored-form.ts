/** Converts between the objects of the store and the form that they have in log entries and snapshots. */
import { type Service, withSkippedRun } from '../../model/index.ts';
import type { TableName, Tables } from '../tables.ts';
import { packPorts, unpackPorts } from './port-ranges.ts';
import { packCopies, unpackCopies } from './stored-copies.ts';

/** The stored format has three flags in place of `SkippedRun`. */
type StoredService = Service & {
  readonly JobStatus?: { readonly IsSkipped?: true };
  readonly Internal: { readonly KeepsCompletion?: true; readonly CompletedBeforeRestore?: true };
};

/** The result is only for the encoder. */
export function toStoredForm(table: TableName, object: Tables[TableName]): unknown {
  // The table determines the type of the object.
  return packPorts(table, table === 'service' ? withFlags(object as Service) : packCopies(table, object));
}

/** @throws {RangeError} If a port range is malformed. */
export function fromStoredForm<T>(table: TableName, stored: T): T {
  const object = unpackCopies(table, unpackPorts(table, stored));
  // The table determines the type of the object. It has not been validated yet, so it may lack any field.
  const service = table === 'service' ? (object as StoredService | undefined) : undefined;
  return service?.Internal ? (withoutFlags(service) as T) : object;
}

function withFlags(service: Service): StoredService {
  const { SkippedRun, ...Internal } = service.Internal;
  if (SkippedRun === 'keeps-tasks') return { ...service, Internal: { ...Internal, KeepsCompletion: true } };
  if (SkippedRun === 'no-tasks') return { ...service, Internal: { ...Internal, CompletedBeforeRestore: true } };
  if (service.JobStatus === undefined || (SkippedRun ?? Internal.Cron) === undefined) return service;
  return { ...service, JobStatus: { ...service.JobStatus, IsSkipped: true }, Internal };
}

function withoutFlags(service: StoredService): Service {
  const { KeepsCompletion, CompletedBeforeRestore, ...Internal } = service.Internal;
  if (CompletedBeforeRestore) return { ...service, Internal: { ...Internal, SkippedRun: 'no-tasks' } };
  if (KeepsCompletion) return { ...service, Internal: { ...Internal, SkippedRun: 'keeps-tasks' } };
  if (!service.JobStatus?.IsSkipped) return service;
  const { IsSkipped: _skipped, ...JobStatus } = service.JobStatus;
  return withSkippedRun({ ...service, JobStatus }, 'iteration');
}
