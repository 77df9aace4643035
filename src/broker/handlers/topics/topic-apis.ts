/** Declarations of the APIs that describe, create and delete topics. */
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { handleCreatePartitions, handleCreateTopics, handleDeleteTopics } from './topic-mutations.ts'
import { handleDescribeTopicPartitions } from './describe-topic-partitions.ts'
import { clusterFields, handleMetadata } from './metadata.ts'
import { topicRules } from './topic-rules.ts'
import { BY_REQUEST, BY_STATE, CONFIG_LIST_BYTES } from '../api-limits.ts'
import { createdTopics, topicChange } from '../change-audit.ts'

export const topicApis = {
  Metadata: anyBroker(topicRules.Metadata, handleMetadata, {
    limits: BY_STATE,
    retryError: 'LEADER_NOT_AVAILABLE',
    isReadOnly: true,
    audit: 'audited by its handler',
    // Include the brokers even in a rejection, because clients replace their list of brokers with that of any Metadata response.
    rejectionFields: clusterFields,
  }),
  DescribeTopicPartitions: anyBroker(topicRules.DescribeTopicPartitions, handleDescribeTopicPartitions, {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    ...READ_ONLY,
  }),
  CreateTopics: anyBroker(topicRules.CreateTopics, handleCreateTopics, {
    quota: 'mutations',
    limits: { ...BY_STATE, workBytes: ({ topics }) => topics.length * CONFIG_LIST_BYTES },
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: createdTopics,
  }),
  DeleteTopics: anyBroker(topicRules.DeleteTopics, handleDeleteTopics, {
    quota: 'mutations',
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: (_, { responses }) => responses.map(topicChange),
  }),
  CreatePartitions: anyBroker(topicRules.CreatePartitions, handleCreatePartitions, {
    quota: 'mutations',
    limits: BY_REQUEST,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: (_, { results }) => results.map(topicChange),
  }),
}
