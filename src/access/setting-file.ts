// Reads a certificate, token or policy file. If the read fails, the error names the flag that specified the
// file.
import { SettingError } from '../start/config.ts';
import { FILE_SIZE_MAX, readInputFile } from '../files/input-file.ts';

/** Rejects with SettingError. */
export async function readSettingFile(
  flag: string,
  path: string,
  sizeMax: number = FILE_SIZE_MAX.pem,
): Promise<Buffer> {
  try {
    return await readInputFile(path, sizeMax);
  } catch (error) {
    throw new SettingError(`${flag} ${path}: cannot be read: ${(error as Error).message}`, { cause: error });
  }
}
