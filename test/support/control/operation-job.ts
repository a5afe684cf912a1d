import { type VolumeOperationIo, volumeOperationJob } from '../../../src/control/data/operations/index.ts';

const noIo = () => Promise.reject(new Error('the test supplies the outcomes'));

export const noOperationIo: VolumeOperationIo = {
  copy: noIo,
  finish: noIo,
  catchUp: noIo,
  sendLast: noIo,
  promote: noIo,
  unpack: noIo,
  clone: noIo,
  preserve: noIo,
  stageEmpty: noIo,
  rehearseUpgrade: noIo,
  upgrade: noIo,
  swap: noIo,
  load: noIo,
  setPasswords: noIo,
  checkLogins: noIo,
  revert: noIo,
  discard: noIo,
};

/** The job of volume operations, for tests that record the outcomes of its steps themselves. */
export const operationJob = volumeOperationJob(noOperationIo);
