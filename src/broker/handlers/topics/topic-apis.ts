/** Declarations of the APIs that describe, create and delete topics. */
import { anyBroker } from '../api-declaration.ts'
import { askController, askControllerToGrow } from '../controller-requests.ts'
import { handleDescribeTopicPartitions } from './describe-topic-partitions.ts'
import { handleMetadata } from './metadata.ts'
import { topicRules } from './topic-rules.ts'

export const topicApis = {
  Metadata: anyBroker(topicRules.Metadata, handleMetadata),
  DescribeTopicPartitions: anyBroker(topicRules.DescribeTopicPartitions, handleDescribeTopicPartitions),
  CreateTopics: anyBroker(topicRules.CreateTopics, askControllerToGrow('CreateTopics')),
  DeleteTopics: anyBroker(topicRules.DeleteTopics, askController('DeleteTopics')),
  CreatePartitions: anyBroker(topicRules.CreatePartitions, askControllerToGrow('CreatePartitions')),
}
