// Package node implements kvctl node, which shows, maintains, drains and removes single nodes.
package node
