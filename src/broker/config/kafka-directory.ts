/** Recognizes a data directory of Apache Kafka. Its file names are the same as ours, but its metadata is not. */
import { readText, type LocalFiles } from './given-setting.ts'

/**
 * Matches Kafka's meta.properties, by the `version=0` of a ZooKeeper broker or by the date comment that Java writes into every
 * properties file.
 */
export const KAFKA_META_PROPERTIES = /^(version=0\s*$|#\w{3} \w{3} \d\d \d\d:\d\d:\d\d )/m

export function isKafkaDirectory(files: LocalFiles, directory: string): boolean {
  return (
    files.list(directory).includes('bootstrap.checkpoint') ||
    KAFKA_META_PROPERTIES.test(readText(files, `${directory}/meta.properties`) ?? '')
  )
}

export function kafkaDirectoryProblem(directory: string): string {
  return `Cannot use the data directory ${directory}: Apache Kafka formatted it. Use an empty directory, which needs no formatting, and copy topics with "millrace mirror"`
}
