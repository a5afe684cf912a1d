// Tiny 32-bit programs, so that tests need no cross-compiler. Each makes one system call, and exits with its errno, or with 0.

const LOAD_ADDRESS = 0x10000;
const ELF_HEADER_BYTES = 52;
const CODE_OFFSET = 84;
/** The address of the words that a program carries after its code. */
export const DATA_ADDRESS = LOAD_ADDRESS + 256;

function words(...values: readonly number[]): Buffer {
  return Buffer.from(Uint32Array.from(values).buffer);
}

function executable(machine: number, flags: number, code: Buffer, data: readonly number[]): Buffer {
  const file = Buffer.alloc(512);
  const identification = words(0x464c457f, 0x010101, 0, 0);
  const header = words(2 | (machine << 16), 1, LOAD_ADDRESS + CODE_OFFSET, ELF_HEADER_BYTES, 0, flags);
  const tableSizes = words(ELF_HEADER_BYTES | (32 << 16), 1, 0);
  const segment = words(1, 0, LOAD_ADDRESS, LOAD_ADDRESS, file.length, file.length, 5, 0x10000);
  Buffer.concat([identification, header, tableSizes, segment, code]).copy(file);
  words(...data).copy(file, DATA_ADDRESS - LOAD_ADDRESS);
  return file;
}

/** Returns an i386 program that makes the system call with this number and up to three arguments. */
export function x86Program(
  call: number,
  [first = 0, second = 0, third = 0]: readonly number[],
  data: readonly number[] = [],
): Buffer {
  const load = (opcode: number, value: number) => [opcode, ...words(value)];
  const code = [
    load(0xb8, call), // mov eax
    load(0xbb, first), // mov ebx
    load(0xb9, second), // mov ecx
    load(0xba, third), // mov edx
    [0xcd, 0x80], // int 0x80
    [0x31, 0xdb, 0xf7, 0xd8, 0x0f, 0x49, 0xd8], // xor ebx, ebx; neg eax; cmovns ebx, eax
    load(0xb8, 1), // mov eax, exit
    [0xcd, 0x80],
  ];
  return executable(3, 0, Buffer.from(code.flat()), data);
}

/** Returns an ARM EABI program that makes the system call with this number and up to three arguments below 65,536. */
export function armProgram(call: number, [first = 0, second = 0, third = 0]: readonly number[]): Buffer {
  const load = (register: number, value: number) =>
    0xe3000000 | ((value >> 12) << 16) | (register << 12) | (value & 0xfff);
  const code = words(
    ...[load(7, call), load(0, first), load(1, second), load(2, third)],
    0xef000000, // svc 0
    0xe2700000, // rsbs r0, r0, #0
    0x43a00000, // movmi r0, #0
    load(7, 1), // exit
    0xef000000,
  );
  return executable(40, 0x05000000, code, []);
}
